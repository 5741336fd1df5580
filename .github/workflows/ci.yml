name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # the compatibility tests and the linters read released commits
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.26"
          check-latest: true
          cache: false # root has its own caches
      - uses: actions/setup-java@v5 # the oldest Java that the client supports
        with:
          distribution: temurin
          java-version: "17"
      - uses: mamba-org/setup-micromamba@v3 # tools/setup.sh installs the clients' runtimes with it
        with:
          micromamba-version: 2.9.0-0
          init-shell: none
      # The tests install packages and create namespaces, which needs root.
      - run: sudo env PATH="$PATH" JAVA_HOME="$JAVA_HOME" CI=true .ci/run

  systems:
    strategy:
      fail-fast: false
      matrix:
        runner: [macos-15, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.26"
          check-latest: true
      - run: make build test

  windows:
    runs-on: windows-2025
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.26"
          check-latest: true
      - uses: actions/setup-python@v6
        with:
          python-version: "3.12"
      - run: go test ./internal/test/e2e/windows ./wire ./internal/locks
