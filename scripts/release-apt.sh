#!/bin/bash
# release-apt.sh RELEASE apt-get|apt-cache ARGUMENT…: runs apt with the packages of another Debian release, such as trixie.
# Its sources, package lists and cache are separate. Those of this system do not change.
set -euo pipefail
release=$1 program=$2; shift 2
own=/var/cache/weft-lab/apt/$release
mkdir -p "$own/lists/partial" "$own/cache/archives/partial"
mirror=$("$(dirname "$0")/apt-mirror.sh")
keyring=/usr/share/keyrings/debian-archive-keyring.gpg
echo "deb [signed-by=$keyring] $mirror $release main" >"$own/sources.list"
exec "$program" -q -o "Dir::Etc::SourceList=$own/sources.list" -o Dir::Etc::SourceParts=/dev/null \
  -o "Dir::State::Lists=$own/lists" -o "Dir::Cache=$own/cache" -o APT::Sandbox::User=root "$@"
