name: release

on:
  push:
    tags: ['v*']
  # GitHub starts no workflow for a push of more than three tags. Then select the tag by hand.
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/test.yml

  long:
    uses: ./.github/workflows/nightly.yml

  before-release:
    strategy:
      fail-fast: false
      matrix:
        command:
          # The race detector of Go 1.26 can crash on timers in virtual time.
          - GOTOOLCHAIN=go1.27.3 make test-release-faults
          - make test-release-outside
    uses: ./.github/workflows/linux.yml
    with:
      command: ${{ matrix.command }}

  release:
    needs: [test, long, before-release]
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container: golang:1.26-bookworm
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - run: git config --global --add safe.directory '*'
      - name: Compare the tag with the version
        run: test "$(.ci/version)" = "$GITHUB_REF_NAME"
      - run: make release
      - uses: actions/upload-artifact@v4
        with:
          name: gossip-${{ github.ref_name }}
          path: bin/release
          if-no-files-found: error
