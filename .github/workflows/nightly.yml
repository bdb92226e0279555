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
        command:
          - make test-hosts
          - make test-faults
          - make test-outside
    uses: ./.github/workflows/linux.yml
    with:
      command: ${{ matrix.command }}
