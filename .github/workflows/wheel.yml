name: Wheel

on:
  push:
    branches: [main]
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 40
    env:
      PYTHON: python3.11
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: "3.11"
      - uses: actions/setup-node@v5
        with:
          node-version: 20
      # No cache: this wheel handles key shares, so it is built only from the inputs that the locks pin.
      - run: sudo apt-get -qq update && sudo apt-get -qq install -y --no-install-recommends emscripten
      - run: make wheel
      - run: .ci/check-wheel
      - uses: actions/upload-artifact@v4
        with:
          name: assent-wheel
          path: dist/
          if-no-files-found: error

  release:
    if: github.ref_type == 'tag'
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    env:
      GH_TOKEN: ${{ github.token }}
      GH_REPO: ${{ github.repository }}
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: assent-wheel
          path: dist
      - name: Check that the wheel has the tag's version
        run: test -f "dist/assent-${GITHUB_REF_NAME#v}-py3-none-any.whl"
      - name: Attach it to the release
        run: |
          notes="SHA-256 of leave.py: $(sha256sum < dist/leave.py | cut -d ' ' -f 1)"
          gh release view "$GITHUB_REF_NAME" > /dev/null || gh release create "$GITHUB_REF_NAME" --verify-tag --notes "$notes"
          gh release upload "$GITHUB_REF_NAME" dist/*
