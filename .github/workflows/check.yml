# The checks that need no root, and the main tests with a kernel and Engines. .ci/run has all tests.
name: Check

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - run: npm ci
      - run: npm run lint
      - run: npm run types
      - run: npm test

  hosts:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
        with:
          # Some tests also run the previous release.
          fetch-depth: 0
          persist-credentials: false
      # Node.js and the newest Docker CLI come from conda-forge.
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: ${{ runner.temp }}/bin/micromamba
          init-shell: none
      # The lab needs Debian, the machine's control groups, and a /var/lib that is no overlay.
      - name: Test in a Debian container
        run: >
          docker run --rm --init --privileged --cgroupns host --volume /var/lib --volume /lib/modules:/lib/modules:ro
          --volume "$RUNNER_TEMP/bin/micromamba:/usr/local/bin/micromamba:ro"
          --volume "$PWD:/weft" --workdir /weft debian:12 sh -ec '
          apt-get -qq update;
          apt-get -qq install --no-install-recommends ca-certificates git make npm;
          git config --system safe.directory /weft;
          make test SUITES="netns e2e"'
