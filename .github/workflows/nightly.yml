name: nightly

on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

jobs:
  long:
    strategy:
      fail-fast: false
      matrix:
        target: [test-hosts, test-faults, test-outside]
    uses: ./.github/workflows/linux.yml
    with:
      command: make ${{ matrix.target }}
