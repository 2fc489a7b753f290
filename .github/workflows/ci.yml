name: CI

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
  gate:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: "3.11"
      # Go builds btcd and lnd. Node builds the phone's page and drives the browser.
      - uses: actions/setup-go@v6
        with:
          go-version: stable
          cache: false
      - uses: actions/setup-node@v5
        with:
          node-version: 20
      # The peers and the page's C libraries take minutes to build.
      - uses: actions/cache@v4
        with:
          path: ~/.cache/assent
          key: assent-${{ hashFiles('Makefile', 'requirements.lock', 'tests/peers/**', 'phone/build/**', 'phone/native/**') }}
      - run: .ci/run
