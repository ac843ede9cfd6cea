name: nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

env:
  CARGO_INCREMENTAL: 0

jobs:
  # The parts of `ci/test --all`. The part `usual` repeats the workflow `test`, with `--strict`.
  tests:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        part: [usual, simulation, programs, bugs, releases, arm64]
    # The checks download programs from Debian, and as root they can mount the file systems that they fill.
    container:
      image: rust:1-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # for the earlier releases
      - run: ci/workflows/setup --all
      - uses: mamba-org/setup-micromamba@v2
      - uses: actions/setup-go@v5
        with:
          go-version-file: tests/etcd/go.mod
          cache-dependency-path: tests/etcd/go.sum
      - uses: actions/setup-node@v4
        with:
          node-version: 20
      - run: ci/test --strict ${{ matrix.part != 'usual' && format('--only {0}', matrix.part) || '' }}
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: tests-${{ matrix.part }}
          path: |
            target/test.log
            target/sim-out

  # This part needs the Docker of the runner, for kind.
  containers:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # for the earlier chart
      - uses: mamba-org/setup-micromamba@v2
      - uses: actions/setup-go@v5
        with:
          go-version-file: tests/etcd/go.mod
          cache-dependency-path: tests/etcd/go.sum
      - uses: helm/kind-action@v1
        with:
          cluster_name: kind
      - run: ci/workflows/setup --packages
      - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" ci/test --only containers --strict
        env:
          QUORATE_KUBE_CONTEXT: kind-kind

  suites:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        server: [target/release/quorate, etcd]
    # Debian has the source of Patroni. The tests create namespaces.
    container:
      image: rust:1-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v4
      - run: ci/workflows/setup --all
      - uses: actions/setup-go@v5
        with:
          go-version-file: tests/etcd/go.mod
          cache-dependency-path: tests/etcd/go.sum
      - if: matrix.server != 'etcd'
        run: cargo build --release -p quorate-server
      - run: ci/suites --server ${{ matrix.server }}
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: suites-${{ strategy.job-index }}
          path: target/clients/suites/**/*.log

  conditions:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v4
      - run: ci/workflows/setup
      - uses: actions/setup-go@v5
        with:
          go-version-file: tests/etcd/go.mod
          cache-dependency-path: tests/etcd/go.sum
      - run: sudo apt-get update --quiet && sudo apt-get install --quiet --yes strace
      - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" ci/conditions >>"$GITHUB_STEP_SUMMARY"

  new-seeds:
    runs-on: ubuntu-24.04
    timeout-minutes: 355
    steps:
      - uses: actions/checkout@v4
      - run: ci/workflows/setup
      - run: ci/sim nightly 280 target/sim-nightly
      - if: always()
        run: cat target/sim-nightly/summary.md >>"$GITHUB_STEP_SUMMARY"
      # The summary, and the shrunk plan and the report of each failure.
      - if: always()
        uses: actions/upload-artifact@v4
        with:
          name: seeds
          path: target/sim-nightly

  dependencies:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v4
      - uses: mamba-org/setup-micromamba@v2
      - run: ci/workflows/setup
      - run: ci/workflows/dependencies | tee -a "$GITHUB_STEP_SUMMARY"
        shell: bash # with pipefail
