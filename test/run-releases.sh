#!/bin/bash
# run-releases.sh [RELEASE…]: runs the end-to-end tests with all hosts on one Debian release, then on the next.
# The default is Debian 13, and the release with the newest Docker Engine that Debian has.
set -uo pipefail
cd "$(dirname "$0")/.."
[ "$#" -gt 0 ] || set -- trixie forky
export WEFT_STRICT_SKIPS=1
failed=""
for release in "$@"; do
  echo "── Hosts with $release"
  WEFT_LAB_RELEASES=$release node test/run.ts e2e test/e2e/slow/{node-life,stacks}.test.ts ||
    failed="$failed $release"
done
[ -z "$failed" ] || { echo "hosts: tests failed on$failed" >&2; exit 1; }
