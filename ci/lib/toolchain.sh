# shellcheck shell=bash
# ci/lib/toolchain.sh: selects the compiler of the checks, for the shell that sources this file at the top of the tree.
# Commands that run with the same selection share their build.

# Another version of Rust has other lints and formats, so the checks use that of Cargo.toml.
rust=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml).0
if [[ $(rustc --version) != "rustc ${rust%0}"* ]]; then
  if rustup run "$rust" cargo clippy --version >/dev/null 2>&1 ||
    rustup toolchain install "$rust" --no-self-update --profile minimal --component clippy,rustfmt; then
    export RUSTUP_TOOLCHAIN=$rust
  else
    echo "skipped: Rust $rust: rustup cannot install it, so the checks use $(rustc --version)"
  fi
fi

# With clippy as the compiler, the lints need no build of their own.
if clippy-driver --version >/dev/null 2>&1; then
  export RUSTC_WORKSPACE_WRAPPER=$PWD/ci/lib/lint
else
  echo "skipped: clippy: not installed; run rustup component add clippy"
fi

unset RUSTFLAGS CARGO_ENCODED_RUSTFLAGS # they would override the simulator's flags
