# Runs both tiers of tests on Debian 12, with GCC 16 and Node.js 26.  .ci/run installs the rest.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container:
      image: debian:12
      # The tests make network and mount namespaces, and leave orphans for init to reap.
      options: --init --privileged
    steps:
      - name: Install git, without which the checkout has no history, and what Node.js needs
        run: |
          apt-get update
          apt-get install -y --no-install-recommends ca-certificates git libatomic1
      - uses: actions/checkout@v5
        with:
          # The tests build earlier releases from the history.
          fetch-depth: 0
          persist-credentials: false
      # Debian 12 has no GCC 16, so tools/deps.sh takes it from conda-forge, with micromamba.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
          micromamba-binary-path: /usr/local/bin/micromamba
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - run: .ci/run
      - uses: actions/upload-artifact@v6
        if: failure()
        with:
          name: logs
          path: build/log/failed
