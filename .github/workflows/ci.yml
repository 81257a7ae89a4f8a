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
          node-version: 26
          cache: npm
      - run: npm ci
      - run: ${{ matrix.command }}

  test:
    strategy:
      fail-fast: false
      matrix:
        include:
          - { part: deterministic, shard: 1/2 }
          - { part: deterministic, shard: 2/2 }
          - { part: daemons, shard: 1/3 }
          - { part: daemons, shard: 2/3 }
          - { part: daemons, shard: 3/3 }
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
          node-version: 26
          cache: npm

      - uses: actions/setup-go@v6
        with:
          go-version: '1.26'
          # There is no go.sum. The compiled programs are cached below.
          cache: false

      # .ci/run installs the S3 servers with micromamba.
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none

      # The package names of .ci/run are Debian's. On Ubuntu, Chromium and nginx come with the runner.
      - name: Install the programs that the tests use
        run: |
          sudo apt-get update
          sudo apt-get install -y --no-install-recommends caddy etcd-client etcd-server fish g++-12 haproxy nftables prometheus zsh
          sudo systemctl stop caddy etcd haproxy prometheus

      - uses: actions/cache@v5
        with:
          path: ~/.cache/flotilla
          key: ubuntu-24.04-${{ matrix.part }}-${{ hashFiles('.ci/run', 'package.json', 'cli/up/kubo/*.ts', 'test/support/*-programs.ts', 'test/support/releases.ts') }}

      # Without root, the tests that need network namespaces or mounts would be skipped.
      - run: >-
          sudo --preserve-env env "PATH=$PATH" "XDG_CACHE_HOME=$HOME/.cache"
          .ci/run --strict --logs "$RUNNER_TEMP/failures" --part ${{ matrix.part }} --shard ${{ matrix.shard }}
        env:
          # The RocksDB binding is no longer maintained, so it gets the compiler of the Docker image.
          CC: gcc-12
          CXX: g++-12

      # The cache is saved without root.
      - run: sudo chown --recursive "$USER" ~/.cache/flotilla

      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: failures-${{ strategy.job-index }}
          path: ${{ runner.temp }}/failures

  image:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Three peers start from the image, and an upload gets three copies
        run: |
          echo "CLUSTER_SECRET=$(openssl rand -hex 32)" > .env
          docker compose up --build --detach --wait
          timeout 120 sh -c 'until docker compose exec -T peer0 flotilla status --long | grep "3 of 3 voters"; do sleep 2; done'
          cid=$(curl --fail --silent --form file=@README.md 'http://127.0.0.1:9095/api/v0/add?flotilla-wait=all' | jq --raw-output .Hash)
          for kubo in kubo0 kubo1 kubo2; do docker compose exec -T "$kubo" ipfs pin ls --type=recursive "$cid"; done
      - if: failure()
        run: docker compose logs --no-color
