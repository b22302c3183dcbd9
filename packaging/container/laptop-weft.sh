#!/bin/sh
# bin/weft for a machine that only asks clusters. This script also has to run with the tools of macOS.
set -eu
self=$(readlink -f "$0")
root=${self%/bin/weft}
entry=$root/dist/cli/main.js
case ${1:-} in deploy | releases | rollback | why | logs | run | stats | nodes) entry=$root/dist/cli/daily.js ;; esac
exec "$root/node" --disable-warning=ExperimentalWarning -- "$entry" "$@"
