name: packages

on:
  push:
    tags: ["v*"]
  # A run on main fills the cache, which runs for tags can only read.
  workflow_dispatch:

permissions:
  contents: read

jobs:
  build:
    strategy:
      matrix:
        system: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.system }}
    # What is built on Debian 12 needs glibc 2.34; the runner has a newer one.
    container: rust:1-bookworm
    timeout-minutes: 150
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-go@v5
        with:
          go-version-file: tests/etcd/go.mod
          cache-dependency-path: tests/etcd/go.sum
      - run: git config --global --add safe.directory "$PWD"
      - run: ci/workflows/setup --packages
      - uses: Swatinem/rust-cache@v2
      - run: ci/package --pgo
      - uses: actions/upload-artifact@v4
        with:
          name: packages-${{ matrix.system }}
          path: target/packages
          if-no-files-found: error

  check:
    needs: build
    strategy:
      matrix:
        system: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.system }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # for the earlier chart
      - uses: actions/download-artifact@v4
        with:
          name: packages-${{ matrix.system }}
          path: target/packages
      - uses: actions/setup-go@v5
        with:
          go-version-file: tests/etcd/go.mod
          cache-dependency-path: tests/etcd/go.sum
      - uses: mamba-org/setup-micromamba@v2
      - uses: helm/kind-action@v1
        with:
          cluster_name: kind
      - run: ci/workflows/setup --packages
      # Only root can test the Debian package and the image.
      - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" ci/package --check
      - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" ci/containers --strict --packages target/packages
        env:
          QUORATE_KUBE_CONTEXT: kind-kind

  publish:
    if: github.ref_type == 'tag'
    needs: check
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with:
          path: packages
      - uses: mamba-org/setup-micromamba@v2
      - name: The tag names the version
        run: test -f "packages/packages-ubuntu-24.04/quorate-chart-${GITHUB_REF_NAME#v}.tgz"
      - run: ci/workflows/publish "${REPOSITORY:?set the variable IMAGE_REPOSITORY}" packages/*
        env:
          REPOSITORY: ${{ vars.IMAGE_REPOSITORY }}
          REGISTRY_USER: ${{ secrets.REGISTRY_USER }}
          REGISTRY_PASSWORD: ${{ secrets.REGISTRY_PASSWORD }}
      - name: Attach the packages to a release
        run: |
          mkdir release
          cp packages/*/*.deb packages/*/*.tar.gz packages/packages-ubuntu-24.04/*.tgz release
          (cd release && sha256sum -- *) >SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --verify-tag --generate-notes release/* SHA256SUMS
        env:
          GH_TOKEN: ${{ github.token }}
