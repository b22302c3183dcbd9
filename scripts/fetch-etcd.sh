#!/bin/sh
# fetch-etcd.sh ARCHITECTURE DIRECTORY: writes etcd 3.5 there, as `etcd` with `etcd.copyright`, `etcd.source` and `etcd.version`.
# They come from a release of this system's distribution, through the system's own mirror. Apt downloads the package with
# sources of its own, so this system's sources and packages stay as they are.
set -eu
architecture=$1
scripts=$(dirname "$(readlink -f "$0")")
mkdir -p "$2"
directory=$(readlink -f "$2")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

# The etcd of Weft's last release. With an older one, an upgrade would bring fixed bugs back. packaging/ reads this line.
released=3.5.30
# The etcd that a build of that release on Ubuntu has.
released_on_ubuntu=3.5.16
oldest=$released too_new=3.6~
# RHEL 9 has this version.
glibc=2.34

main() {
  # The release with the newest etcd comes first.
  if mirror=$("$scripts/apt-mirror.sh" Debian 2>>problems); then
    origin=Debian releases="forky trixie" component=main keyring=debian-archive-keyring.gpg
  elif mirror=$("$scripts/apt-mirror.sh" Ubuntu 2>>problems); then
    origin=Ubuntu releases=resolute component=universe keyring=ubuntu-archive-keyring.gpg oldest=$released_on_ubuntu
  else
    give_up
  fi
  : >problems
  for release in $releases; do
    download || continue
    is_fit || continue
    dpkg-deb -x etcd.deb package
    install -m 644 package/usr/share/doc/etcd-server/copyright "$directory/etcd.copyright"
    echo "$version" >"$directory/etcd.version"
    echo "$origin $release" >"$directory/etcd.source"
    install -m 755 package/usr/bin/etcd "$directory/etcd"
    echo "Fetched etcd $version for $architecture from $origin $release"
    dpkg --compare-versions "$version" ge $released ||
      echo "This etcd is older than the $released of Weft's last release. To upgrade from a released package, build on Debian." >&2
    return
  done
  give_up
}

download() {
  rm -rf apt
  mkdir -p apt/lists/partial apt/cache/archives/partial
  echo "deb [arch=$architecture signed-by=/usr/share/keyrings/$keyring] $mirror $release $component" >apt/sources.list
  apt_get update && apt_get download "etcd-server:$architecture" && mv etcd-server_*.deb etcd.deb
}

apt_get() {
  apt-get -q -o Dir::Etc::SourceList="$work/apt/sources.list" -o Dir::Etc::SourceParts=/dev/null \
    -o Dir::State::Lists="$work/apt/lists" -o Dir::Cache="$work/apt/cache" -o APT::Sandbox::User=root \
    -o APT::Architectures::="$architecture" "$@" >log 2>&1 || refuse "$(grep -m 1 -E '^[EW]:' log)"
}

is_fit() {
  version=$(dpkg-deb -f etcd.deb Version)
  needed=$(dpkg-deb -f etcd.deb Depends | sed -n 's/.*libc6 (>= \([0-9.]*\).*/\1/p')
  if dpkg --compare-versions "$version" lt $oldest || dpkg --compare-versions "$version" ge $too_new; then
    refuse "it has etcd $version"
  elif dpkg --compare-versions "$needed" gt $glibc; then
    refuse "its etcd needs glibc $needed, and hosts may have $glibc"
  fi
}

refuse() {
  echo "$origin $release: $1" >>problems
  return 1
}

give_up() {
  echo "fetch-etcd: found no etcd 3.5 ($oldest or newer) for $architecture:" >&2
  sed 's/^/  /' problems >&2
  exit 1
}

main
