name: Nightly

on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  long:
    name: ${{ matrix.command }}
    strategy:
      fail-fast: false
      matrix:
        command:
          - npm run test:long -- sim sim:copies
          - npm run test:long -- properties durations
          - npm run test:long -- freeze lag
          - npm run test:long -- chaos:raft
          - npm run test:long -- chaos:etcd
          - npm run soak -- --minutes 30 --out /tmp/soak
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    steps:
      - uses: actions/checkout@v5
        with:
          # The soak and the upgrade tests run earlier releases from their commits.
          fetch-depth: 0
          persist-credentials: false

      - uses: actions/setup-node@v5
        with:
          node-version: 26
          cache: npm

      - uses: actions/setup-go@v6
        with:
          go-version: '1.26'
          cache: false

      - name: Install the programs that the tests use
        run: |
          sudo apt-get update
          sudo apt-get install -y --no-install-recommends caddy etcd-client etcd-server haproxy nftables
          sudo systemctl stop caddy etcd haproxy

      - run: npm ci

      # Without root, the tests that need network namespaces or mounts would be skipped.
      - run: sudo --preserve-env env "PATH=$PATH" ${{ matrix.command }}

      # The long tests print their failures, but the soak writes the logs of its peers to files.
      - if: failure() && contains(matrix.command, 'soak')
        uses: actions/upload-artifact@v7
        with:
          name: soak
          path: |
            /tmp/soak/logs
            /tmp/soak/resources.*
