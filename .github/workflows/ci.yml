name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  quick:
    name: ${{ matrix.name }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - { name: types and lint, os: ubuntu-24.04, command: npm run test:all -- --part static }
          - { name: npm test on macOS, os: macos-15, command: npm test }
    runs-on: ${{ matrix.os }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 24
          cache: npm
      - run: npm ci
      - run: ${{ matrix.command }}

  test:
    strategy:
      fail-fast: false
      matrix:
        part: [deterministic, daemons]
    runs-on: ubuntu-24.04
    # Without a cache, the run also compiles Kubo, ipfs-cluster and RocksDB.
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          # The upgrade tests run earlier releases from their commits.
          fetch-depth: 0
          persist-credentials: false

      - uses: actions/setup-node@v5
        with:
          node-version: 24
          cache: npm

      - uses: actions/setup-go@v6
        with:
          go-version: '1.26'
          # There is no go.sum. The compiled programs are cached below.
          cache: false

      # .ci/run installs the S3 servers with micromamba.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none

      # .ci/run installs these only as root. Chromium and nginx come with the runner.
      - name: Install the programs that the tests use
        run: |
          sudo apt-get update
          sudo apt-get install -y --no-install-recommends caddy etcd-client etcd-server g++-12 nftables prometheus zsh
          sudo systemctl stop caddy etcd prometheus

      - uses: actions/cache@v4
        with:
          path: ~/.cache/flotilla
          key: ubuntu-24.04-${{ matrix.part }}-${{ hashFiles('.ci/run', 'package.json', 'cli/up/kubo/*.ts', 'test/support/*-programs.ts', 'test/support/releases.ts') }}

      - run: .ci/run --part ${{ matrix.part }}
        env:
          # The RocksDB binding is no longer maintained, so it gets the compiler of the Docker image.
          CC: gcc-12
          CXX: g++-12
