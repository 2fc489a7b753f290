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
          - {system: macos-15, python: "3.14"}
          - {system: ubuntu-24.04-arm, python: "3.14"}
          - {system: ubuntu-24.04, python: "3.13"}
    runs-on: ${{ matrix.system }}
    timeout-minutes: 20
    env:
      PYTHON: python${{ matrix.python }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-python@5fda3b95a4ea91299a34e894583c3862153e4b97 # v7.0.0
        with:
          python-version: ${{ matrix.python }}
      - run: make demo
