#!/bin/sh
# run.sh IMAGE DIRECTORY SCRIPT ARGUMENT: runs `SCRIPT /out ARGUMENT` in a container, and copies /out to the directory.
# Nothing is mounted, so the Engine may be remote or rootless, and the files belong to the user.
set -eu
# shellcheck source=packaging/container/engine.sh
. "$(dirname "$0")/engine.sh"
etcd=${WEFT_ETCD:-}
[ -z "$etcd" ] || [ -f "$etcd" ] || { echo "WEFT_ETCD names $etcd, which is no file" >&2; exit 1; }
container=$(docker create --env WEFT_PACKAGE_VERSION --env SOURCE_DATE_EPOCH --env "WEFT_ETCD=${etcd:+/given-etcd}" "$1" "$3" /out "$4")
trap 'docker rm --force "$container" >/dev/null' EXIT
trap 'exit 1' INT TERM HUP
# Docker would take the part of a relative path before a colon for a container.
case $etcd in '' | /*) ;; *) etcd=./$etcd ;; esac
[ -z "$etcd" ] || docker cp --follow-link "$etcd" "$container:/given-etcd" >/dev/null
docker start --attach "$container" >/dev/null
mkdir -p "$2"
docker cp "$container:/out/." "$2" >/dev/null
