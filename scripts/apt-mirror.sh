#!/bin/sh
# apt-mirror.sh [Debian|Ubuntu]: prints the address of that distribution's archive in this system's sources for apt.
set -eu
origin=${1:-Debian}

find_mirror() {
  # shellcheck disable=SC2016 # apt's own variables
  apt-get "$@" indextargets --format '$(ORIGIN) $(LABEL) $(COMPONENT) $(REPO_URI)' |
    awk -v origin="$origin" '$1 == origin && $2 == origin && $3 == "main" { sub("/$", "", $4); print $4; exit }'
}

mirror=""
if command -v apt-get >/dev/null; then
  mirror=$(find_mirror)
  # Only the package lists say whose archive a source is. Container images have none, so fetch them to another directory.
  if [ -z "$(apt-get indextargets)" ]; then
    work=$(mktemp -d)
    trap 'rm -rf "$work"' EXIT
    mkdir "$work/partial"
    set -- -o Dir::State::Lists="$work" -o Dir::Cache="$work" -o APT::Sandbox::User=root
    apt-get "$@" update >/dev/null 2>&1 || true
    mirror=$(find_mirror "$@")
  fi
fi
[ -n "$mirror" ] || { echo "this system's sources for apt name no archive of $origin that answers" >&2; exit 1; }
echo "$mirror"
