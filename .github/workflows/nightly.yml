name: nightly

on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:
  workflow_call:
    inputs:
      resume:
        description: Skip the parts that have passed with the same inputs
        type: boolean
        required: true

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
          - make test-nightly
    uses: ./.github/workflows/linux.yml
    with:
      command: ${{ matrix.command }}${{ toJSON(inputs.resume) == 'false' && ' RESUME=0' || '' }}
