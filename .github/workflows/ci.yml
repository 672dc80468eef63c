name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  lint:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/setup
      - run: make lint
      - run: go run github.com/rhysd/actionlint/cmd/actionlint@v1.7.12

  demo:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/setup
      - run: make demo

  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/setup
      - run: make test

  test-all:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/setup
      - run: make test-all

  integration:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/setup
        with:
          integration: "true"
      - run: .github/as-root make test-suite ONLY=integration WELLHEAD_NO_SKIP=1
      - run: .github/as-root make sim SEEDS=500

  platforms:
    name: ${{ matrix.target }} on ${{ matrix.runner }}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        runner: [macos-15, macos-15-intel, ubuntu-24.04-arm]
        target: [demo, test, install]
    env:
      PREFIX: ${{ github.workspace }}/build/prefix
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/setup
        with:
          cache-key: ${{ matrix.target }}
      - run: make ${{ matrix.target }}
      - name: Use the installed command and both libraries
        if: matrix.target == 'install'
        run: |
          "$PREFIX/bin/wellhead" serve --data build/data &
          export PKG_CONFIG_PATH=$PREFIX/lib/pkgconfig
          for library in wellhead wellhead-static; do
            pkg-config --cflags --libs "$library" | xargs cc examples/hello/c/hello.c -o build/hello
            build/hello
          done
          kill "$!"
