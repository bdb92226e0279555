# Runs one command as root on Debian, and keeps its caches.
name: linux

on:
  workflow_call:
    inputs:
      command:
        type: string
        required: true

permissions:
  contents: read

jobs:
  run:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    # The scripts install Debian's packages. Tests create namespaces, and wait for orphans to vanish.
    container:
      image: golang:1.27-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # pins and releases are commits
      - run: git config --global --add safe.directory '*'
      # It installs the programs that Debian lacks. With CI=true, a missing one is a failure.
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - uses: actions/cache@v6
        with:
          path: |
            /go/pkg/mod
            ~/.cache
          key: ${{ inputs.command }}-${{ hashFiles('**/go.sum', '.ci/releases', '.ci/hosts', '.ci/deps', '.ci/wine') }}
          restore-keys: ${{ inputs.command }}-
      - run: ${{ inputs.command }}
