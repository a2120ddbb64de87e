# Runs the steps of .ci/run as parallel jobs. It installs its own tools and needs root on Debian.
name: check
on:
  # For a tag, the workflow `release` calls this one.
  push:
    branches: ["**"]
  pull_request:
  workflow_call:
permissions:
  contents: read
concurrency:
  group: check-${{ github.ref }}
  cancel-in-progress: true
jobs:
  check:
    name: ${{ matrix.steps }}
    strategy:
      fail-fast: false
      matrix:
        steps: [test, root slow benchmarks, lint, lmdb, lmdb-rest, package executable oldest-node soak simulator]
    runs-on: ubuntu-latest
    timeout-minutes: 60
    container:
      image: node:26-bookworm
      options: --privileged
    steps:
      - uses: actions/checkout@34e114876b0b11c390a56381ad16ebd13914f8d5 # v4.3.1
        with:
          # The upgrade test builds the previous release from the history.
          fetch-depth: 0
          persist-credentials: false
      # The checkout belongs to the runner's user, but the container runs as root.
      - run: for path in "$PWD" "$PWD/.git"; do git config --global --add safe.directory "$path"; done
      - uses: mamba-org/setup-micromamba@f457c30a868e4760d3a6fcea5f25dc655b8edf39 # v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      # etcd 3.6, 3.7 and the Go client are compiled, for which Debian's Go is too old.
      - uses: actions/setup-go@d35c59abb061a4a6fb18e82ac0862c26744d6ab5 # v5.5.0
        with:
          go-version: "1.27"
          cache: false
      - run: bash .ci/run ${{ matrix.steps }}
        env:
          QUORLET_CI_FULL: 1
  smoke:
    strategy:
      fail-fast: false
      matrix:
        include:
          - { os: macos-latest, script: "test:smoke" }
          - { os: ubuntu-24.04-arm, script: "test:smoke" }
          - { os: windows-latest, script: "test:smoke" }
          - { os: ubuntu-latest, script: "test:bun" }
          - { os: ubuntu-latest, script: "test:deno" }
    runs-on: ${{ matrix.os }}
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@34e114876b0b11c390a56381ad16ebd13914f8d5 # v4.3.1
      - uses: actions/setup-node@49933ea5288caeca8642d1e84afbd3f7d6820020 # v4.4.0
        with:
          node-version: 26
      - run: npm ci --ignore-scripts
      - run: npm run ${{ matrix.script }}
      - run: node .build/bundle/main.js dev -- npm --version
