name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
    inputs:
      tier: {type: string, required: true}
      part: {type: string, required: true}

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}-${{ inputs.part }}
  cancel-in-progress: true

jobs:
  gate:
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.tier == 'soak' && 360 || 90 }}
    env:
      PYTHON: python3.14
      TIER: ${{ inputs.tier }}
      PART: ${{ inputs.part }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
          # The soak installs the last release from the history.
          fetch-depth: 0
      - uses: actions/setup-python@5fda3b95a4ea91299a34e894583c3862153e4b97 # v7.0.0
        with:
          # The last one is the default. The quick tier and the vectors run on 3.13.
          python-version: |
            3.13
            3.14
      # Go builds btcd and lnd. Node builds the phone's page and drives the browser.
      - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
        with:
          go-version: "1.27"
          cache: false
      - uses: actions/setup-node@820762786026740c76f36085b0efc47a31fe5020 # v7.0.0
        with:
          node-version: 26
      # The runner has several JDKs, and the Android app needs this one.
      - run: echo "$JAVA_HOME_25_X64/bin" >> "$GITHUB_PATH"
      # The peers and the page's C libraries take minutes to build. Only the scheduled tiers build LDK.
      - uses: actions/cache@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: ~/.cache/assent
          key: assent-${{ inputs.tier && 'ldk-' || '' }}${{ hashFiles('Makefile', 'requirements*.lock', 'tests/peers/**', 'tests/android/jars.lock', 'phone/build/**', 'phone/native/**') }}
      - run: .ci/run
