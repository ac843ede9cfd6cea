name: packages

on:
  push:
    tags: ["v*"]
  # A run on main fills the cache, which runs for tags can only read.
  workflow_dispatch:

permissions:
  contents: read

jobs:
  # Finds a wrong tag or a missing setting before the builds, which take hours.
  settings:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v4
      - if: github.ref_type == 'tag'
        run: ci/workflows/check-release "$GITHUB_REF_NAME" "$REPOSITORY"
        env:
          REPOSITORY: ${{ vars.IMAGE_REPOSITORY }}
          REGISTRY_USER: ${{ secrets.REGISTRY_USER }}
          REGISTRY_PASSWORD: ${{ secrets.REGISTRY_PASSWORD }}

  build:
    needs: settings
    strategy:
      matrix:
        system: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.system }}
    # What is built on Debian 12 needs glibc 2.34; the runner has a newer one.
    container: rust:1-bookworm
    timeout-minutes: 150
    steps:
      - uses: actions/checkout@v4
      - run: ci/workflows/setup --packages
      - uses: actions/setup-go@v5
        with:
          go-version-file: tests/etcd/go.mod
          cache-dependency-path: tests/etcd/go.sum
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
      - run: ci/workflows/publish "$REPOSITORY" packages/*
        env:
          REPOSITORY: ${{ vars.IMAGE_REPOSITORY }}
          REGISTRY_USER: ${{ secrets.REGISTRY_USER }}
          REGISTRY_PASSWORD: ${{ secrets.REGISTRY_PASSWORD }}
      - run: gh release create "$GITHUB_REF_NAME" --verify-tag --generate-notes target/published/*
        env:
          GH_TOKEN: ${{ github.token }}
