# Checks that the simulator and the chaos tests detect every deliberate defect. This is too slow for each push.
name: mutants
on:
  schedule:
    - cron: "17 3 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  mutants:
    strategy:
      fail-fast: false
      matrix:
        script: [sim, chaos]
    runs-on: ubuntu-latest
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@34e114876b0b11c390a56381ad16ebd13914f8d5 # v4.3.1
      - uses: actions/setup-node@49933ea5288caeca8642d1e84afbd3f7d6820020 # v4.4.0
        with:
          node-version: 26
      - run: npm ci
      - run: npm run ${{ matrix.script }} -- --mutants
