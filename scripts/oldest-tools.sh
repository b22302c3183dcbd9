#!/bin/bash
# Prints a directory with Debian 11's nftables, iproute2 and conntrack, and unpacks them there first if it is absent.
# They are the oldest versions that Weft supports. They run on the libraries of Debian 12 and 13.
set -euo pipefail
apt=("$(dirname "$(readlink -f "$0")")/release-apt.sh" bullseye apt-get)
tools=/var/cache/weft-lab/oldest-tools
mkdir -p "${tools%/*}"
# Two tests may ask at once.
exec 9>"$tools.lock"
flock 9
if [ ! -d "$tools" ]; then
  "${apt[@]}" update >&2
  work=$(mktemp -d "$tools.XXXXXX")
  trap 'rm -rf "$work"' EXIT
  cd "$work"
  "${apt[@]}" download {nftables,libnftables1,iproute2,libbpf0,conntrack}/bullseye >&2
  for package in *.deb; do dpkg -x "$package" files; done
  rm -rf files/etc files/usr/share files/lib/systemd
  mv -T files "$tools"
fi
echo "$tools"
