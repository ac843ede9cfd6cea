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
  all-tests:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # for the earlier releases
      - uses: mamba-org/setup-micromamba@v2
      - uses: helm/kind-action@v1
        with:
          cluster_name: kind
      - run: ci/workflows/setup --all
      # Only root can mount the file systems that the tests fill.
      - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" ci/test --all --strict
        env:
          QUORATE_KUBE_CONTEXT: kind-kind
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: all-tests
          path: |
            target/test.log
            target/sim-out

  suites:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        server: [target/release/quorate, etcd]
    # Debian has the source of Patroni. The tests create namespaces.
    container:
      image: rust:bookworm
      options: --privileged
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-go@v5
        with:
          go-version-file: tests/etcd/go.mod
      - run: apt-get update && apt-get install --yes iproute2 postgresql python3-venv
      - if: matrix.server != 'etcd'
        run: ci/workflows/setup && cargo build --release -p quorate-server
      - run: ci/suites --server ${{ matrix.server }}
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: suites-${{ strategy.job-index }}
          path: target/clients/suites/**/*.log

  new-seeds:
    runs-on: ubuntu-24.04
    timeout-minutes: 355
    steps:
      - uses: actions/checkout@v4
      - run: ci/workflows/setup
      - run: ci/sim nightly 280 target/sim-nightly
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
