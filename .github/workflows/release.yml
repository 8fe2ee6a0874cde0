# Builds the release of a tag such as v1.2.3, and publishes its files, image and chart to this
# repository and its registry.  dist/publish.sh has the steps.
name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]

permissions:
  contents: read

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: dist/publish.sh check

  test:
    needs: check
    uses: ./.github/workflows/ci.yml

  build:
    needs: check
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container:
      # The packages are for Debian 12, and the tarball needs no newer glibc than it has.
      image: debian:12
      # The release is tried in containers of its own.
      options: --init --privileged
    steps:
      - name: Install git, without which the checkout is no commit
        run: |
          apt-get update
          apt-get install -y --no-install-recommends ca-certificates git
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      # Debian 12 has no GCC 16, so tools/deps.sh takes it from conda-forge, with micromamba.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
          micromamba-binary-path: /usr/local/bin/micromamba
      - run: |
          git config --global --add safe.directory "$PWD"
          tools/deps.sh deb
          make -j"$(nproc)" release
      - uses: actions/upload-artifact@v6
        with:
          name: release
          path: build/publish
          if-no-files-found: error

  publish:
    needs: [test, build]
    runs-on: ubuntu-24.04 # which has docker, helm and gh
    timeout-minutes: 45
    concurrency: publish-${{ github.ref }}
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v6
        with:
          name: release
          path: build/publish
      - run: dist/publish.sh prepare
      - run: dist/publish.sh push
        env:
          GH_TOKEN: ${{ github.token }}
