# The checks that take too long for every change.
name: weekly

on:
  schedule:
    - cron: "43 2 * * 6"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  check:
    name: ${{ matrix.name }}
    runs-on: ubuntu-24.04
    timeout-minutes: 200
    strategy:
      fail-fast: false
      matrix:
        include:
          - name: all tests
            run: make test-all
          - name: guards
            run: sudo env "PATH=$PATH" go test ./test -timeout 3h -run TestGuards -v -guards # some guards have only tests that need root
          - name: Debian 11
            run: |
              sudo apt-get update
              sudo apt-get install -y debootstrap debian-archive-keyring systemd-container
              sudo env "PATH=$PATH" make hosts SUITE=bullseye MIRROR=http://archive.debian.org/debian
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version: 1.27.x
          check-latest: true
          cache-dependency-path: "**/go.sum"
      - name: Allow user namespaces, without which the tests of checks are skipped
        run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      - run: ${{ matrix.run }}

  kernel:
    name: Linux 6.1
    runs-on: ubuntu-24.04
    container: debian:12 # its apt has that kernel
    timeout-minutes: 70
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates e2fsprogs git make qemu-system-x86
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version: 1.27.x
          check-latest: true
          cache-dependency-path: "**/go.sum"
      - run: make kernel
