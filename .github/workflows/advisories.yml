# Separate from CI, since a new advisory must not block unrelated changes.
name: Advisories

on:
  schedule:
    - cron: "17 5 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  rust:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/setup
        with:
          cache: "false"
      - run: pip install -r tests/tools/requirements-lint.txt
      - run: cargo deny --locked check advisories

  console:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v7
      - run: npm audit --package-lock-only
        working-directory: core/console/ui
