# A tag such as v1.2.3 publishes the packages; see CONTRIBUTING.md.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: write

jobs:
  release:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: tools/release.sh check "$GITHUB_REF_NAME"
      - uses: actions/setup-go@v7
        with:
          go-version: 1.27.x # the newest patch, because the packages contain its standard library
          check-latest: true
          cache: false # nothing that another workflow has compiled gets into a package
      - run: sudo apt-get update && sudo apt-get install -y rpm
      - run: make packages
      - run: sudo tools/release.sh try dist/syncagent_*_amd64.deb
      - run: tools/release.sh publish "$GITHUB_REF_NAME"
        env:
          GH_TOKEN: ${{ github.token }}
