name: packages

on:
  push:
    tags: ["*"]

permissions:
  contents: read

jobs:
  packages:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
      - run: ci/setup --packages
      - run: ci/package
      # Only root can test the Debian package and the image.
      - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" ci/package --check
      - uses: actions/upload-artifact@v4
        with:
          name: packages
          path: target/packages
          if-no-files-found: error
