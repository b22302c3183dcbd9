# Attaches the files of `make release` to a version's tag, so that users need no build.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: write

jobs:
  release:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      # The packages' Node.js comes from conda-forge.
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: ${{ runner.temp }}/bin/micromamba
          init-shell: none
      # Debian's mirror has etcd for both processors, and Ubuntu's has it for one.
      - name: Build in a Debian container
        run: >
          docker run --rm --volume "$RUNNER_TEMP/bin/micromamba:/usr/local/bin/micromamba:ro"
          --volume "$PWD:/weft" --workdir /weft debian:13 sh -ec '
          apt-get -qq update;
          apt-get -qq install --no-install-recommends binutils binutils-aarch64-linux-gnu ca-certificates git make npm rpm;
          make release'
      - name: Check that no failed download has left npm's Node.js for amd64
        run: grep -P '^Node\.js\t.*\tconda-forge\tamd64' dist/COMPONENTS.txt
      - name: Attach the files to the tag
        working-directory: dist
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          sha256sum --check SHA256SUMS
          cut -c 67- SHA256SUMS | xargs gh release create "$GITHUB_REF_NAME" --verify-tag --notes-file NOTES.txt SHA256SUMS
