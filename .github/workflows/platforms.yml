name: Platforms

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  demo:
    strategy:
      fail-fast: false
      matrix:
        include:
          - {system: macos-15, python: "3.13"}
          - {system: ubuntu-24.04-arm, python: "3.12"}
          - {system: ubuntu-24.04, python: "3.13"}
    runs-on: ${{ matrix.system }}
    timeout-minutes: 20
    env:
      PYTHON: python${{ matrix.python }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: ${{ matrix.python }}
      - run: make demo
