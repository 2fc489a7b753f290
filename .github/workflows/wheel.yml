name: Wheel

on:
  push:
    branches: [main]
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  gate:
    if: github.ref_type == 'tag'
    strategy:
      matrix:
        part: [1/4, 2/4, 3/4, 4/4]
    uses: ./.github/workflows/ci.yml
    with:
      tier: all
      part: ${{ matrix.part }}

  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 40
    env:
      PYTHON: python3.14
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-python@5fda3b95a4ea91299a34e894583c3862153e4b97 # v7.0.0
        with:
          python-version: "3.14"
      - uses: actions/setup-node@820762786026740c76f36085b0efc47a31fe5020 # v7.0.0
        with:
          node-version: 26
          package-manager-cache: false
      # No cache: this wheel handles key shares, so it is built only from the inputs that the locks pin.
      - run: sudo apt-get -qq update && sudo apt-get -qq install -y --no-install-recommends emscripten
      - run: make wheel
      - run: .ci/check-wheel
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: assent-wheel
          path: dist/
          if-no-files-found: error

  # Only this job can publish or attest, so it runs no code of the repository or its dependencies.
  release:
    if: github.ref_type == 'tag'
    needs: [gate, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
      id-token: write
      attestations: write
      artifact-metadata: write
    env:
      GH_TOKEN: ${{ github.token }}
      GH_REPO: ${{ github.repository }}
    steps:
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: assent-wheel
          path: dist
      - name: Check the wheel's version and the hashes
        run: |
          cd dist
          test -f "assent-${GITHUB_REF_NAME#v}-py3-none-any.whl"
          sha256sum --check --strict SHA256SUMS
      - uses: actions/attest@1e69f48acb82d1966a394da916b4c1698aa569d6 # v4.2.2
        with:
          subject-path: dist/*
      - name: Publish the files, and their hashes in the notes
        run: |
          gh release view "$GITHUB_REF_NAME" > /dev/null || gh release create "$GITHUB_REF_NAME" --verify-tag --notes ""
          gh release upload "$GITHUB_REF_NAME" dist/*
          {
            gh release view "$GITHUB_REF_NAME" --json body --jq .body
            printf '\nBuilt from commit %s. SHA-256:\n\n' "$GITHUB_SHA"
            sed 's/^/    /' dist/SHA256SUMS
          } > notes.md
          gh release edit "$GITHUB_REF_NAME" --notes-file notes.md
