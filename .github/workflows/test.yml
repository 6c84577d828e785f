# The tests and the linter. .ci/run has all checks; see CONTRIBUTING.md.
name: test

on:
  pull_request:
  push:
    branches: [main]

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version: 1.27.x # the newest patch; go.mod names the oldest that works
          check-latest: true
          cache-dependency-path: "**/go.sum"
      - name: Allow user namespaces, without which the tests of checks are skipped
        run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      - run: make test-all
      - run: make lint
