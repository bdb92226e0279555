name: release

on:
  push:
    tags: ['v*']
  # For a tag whose push has started no run. Select the tag, not a branch.
  workflow_dispatch:

permissions:
  contents: read

jobs:
  # The tests take hours, so a wrong tag or a missing section of the changelog stops the run first.
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
      - run: .ci/publish check "$GITHUB_REF_NAME"

  test:
    needs: check
    uses: ./.github/workflows/test.yml

  long:
    needs: check
    uses: ./.github/workflows/nightly.yml
    with:
      resume: false

  build:
    needs: check
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container: golang:1.27-bookworm
    outputs:
      artifact: ${{ steps.upload.outputs.artifact-id }}
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
      - run: git config --global --add safe.directory '*'
      - uses: mamba-org/setup-micromamba@v3 # for mdBook
        with:
          init-shell: none
      - run: make release site
      - uses: actions/upload-artifact@v7
        id: upload
        with:
          name: release
          path: |
            bin/release
            bin/site
          if-no-files-found: error

  # Only this job may write, and only it has the secrets.
  publish:
    needs: [test, long, build]
    runs-on: ubuntu-24.04 # has gh and Docker
    timeout-minutes: 60
    environment: release
    concurrency: publish # each run reads the folder, and writes it back
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version-file: go.work
          cache: false # other jobs can write to a cache
      - uses: actions/download-artifact@v8
        with:
          artifact-ids: ${{ needs.build.outputs.artifact }} # other jobs could replace the files of a name
          path: bin
      - run: sudo .ci/deps publish
      - run: .ci/publish all "$GITHUB_REF_NAME" bin
        env:
          SIGNING_KEY: ${{ secrets.SIGNING_KEY }}
          SSH_KEY: ${{ secrets.SSH_KEY }}
          KNOWN_HOSTS: ${{ vars.KNOWN_HOSTS }}
          DESTINATION: ${{ vars.DESTINATION }}
          IMAGE: ghcr.io/${{ github.repository }}
          GH_REPO: ${{ github.repository }}
          GH_TOKEN: ${{ github.token }}
