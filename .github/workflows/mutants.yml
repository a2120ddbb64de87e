# Checks that the simulator and the chaos tests detect every deliberate defect. This is too slow for each push.
name: mutants
on:
  schedule:
    - cron: "17 3 * * *"
  workflow_dispatch:
jobs:
  mutants:
    strategy:
      fail-fast: false
      matrix:
        script: [sim, chaos]
    runs-on: ubuntu-latest
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with:
          node-version: 24
      - run: npm ci
      - run: npm run ${{ matrix.script }} -- --mutants
