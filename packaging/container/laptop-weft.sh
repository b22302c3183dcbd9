#!/bin/sh
# bin/weft for a machine that only asks clusters. This script also has to run with the tools of macOS.
set -eu
self=$(readlink -f "$0")
root=${self%/bin/weft}
exec "$root/node" --disable-warning=ExperimentalWarning -- "$root/dist/cli/main.js" "$@"
