name: test

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

jobs:
  make:
    strategy:
      fail-fast: false
      matrix:
        target: [check, test]
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    # The scripts install Debian's packages. Tests create namespaces, and wait for orphans to vanish.
    container:
      image: golang:1.26-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # pins and releases are commits
      - run: git config --global --add safe.directory '*'
      # It installs the programs that Debian lacks. With CI=true, a missing one is a failure.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: make ${{ matrix.target }}
