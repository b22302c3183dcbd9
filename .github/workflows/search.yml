# Looks for new faults each night. The output ends with one line that replays each finding.
name: Search

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  search:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v5
        with:
          # The soak also runs the previous release.
          fetch-depth: 0
          persist-credentials: false
      # Node.js and the soak's Traefik come from conda-forge.
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: ${{ runner.temp }}/bin/micromamba
          init-shell: none
      # The lab needs Debian, the machine's control groups, and a /var/lib that is no overlay.
      - name: Search in a Debian container
        run: >
          docker run --rm --init --privileged --cgroupns host --volume /var/lib --volume /lib/modules:/lib/modules:ro
          --volume "$RUNNER_TEMP/bin/micromamba:/usr/local/bin/micromamba:ro"
          --volume "$PWD:/weft" --workdir /weft debian:12 sh -ec '
          apt-get -qq update;
          apt-get -qq install --no-install-recommends ca-certificates git make npm;
          git config --system safe.directory /weft;
          make search MINUTES=180'
      - name: Collect the logs
        if: failure()
        run: sudo sh -c 'tar --ignore-failed-read -czf logs.tar.gz .weft-lab/logs .weft-lab/soak-*'
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: logs
          path: logs.tar.gz
