name: test

on: [push, pull_request]

permissions:
  contents: read

concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: true

env:
  CARGO_INCREMENTAL: 0

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - uses: mamba-org/setup-micromamba@v2
      - run: ci/workflows/setup
      - uses: Swatinem/rust-cache@v2
        with:
          workspaces: |
            . -> target
            . -> target/sim
      - run: .ci/run
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: failure
          path: |
            target/test.log
            target/sim-out

  # Real hardware also shows what qemu hides: another order of accesses to memory.
  arm64:
    runs-on: ubuntu-24.04-arm
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - run: ci/workflows/setup
      - uses: Swatinem/rust-cache@v2
      - run: cargo test

  macos:
    runs-on: macos-15
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - run: ci/workflows/setup
      - uses: Swatinem/rust-cache@v2
      - run: ci/workflows/smoke
