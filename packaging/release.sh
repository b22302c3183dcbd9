#!/bin/sh
# release.sh DIRECTORY ARCHITECTURE...: writes the packages of all formats there, with NOTES.txt, COMPONENTS.txt and SHA256SUMS.
set -eu
umask 022
root=$(dirname "$(dirname "$(readlink -f "$0")")")
export PATH="$root/node_modules/.bin:$PATH"
. "$root/packaging/version.sh"

main() {
  out=$1
  shift
  [ -n "$(changelog_section)" ] || fail "CHANGELOG.md has no notes for this version: add the section '## $(plain_version)'"
  # All formats get one version, also in a checkout with changes.
  export SOURCE_DATE_EPOCH="${SOURCE_DATE_EPOCH:-$(build_time)}"
  version=$(package_version "$SOURCE_DATE_EPOCH")
  # The checksums must not cover an earlier build's files, and a failure must not leave half a release.
  mkdir -p "$out"
  work=$(mktemp -d -p "$out")
  trap 'rm -rf "$work"' EXIT
  # An etcd from an earlier build may lack security fixes.
  if [ -z "${WEFT_DEB_DRAFT:-}" ]; then for architecture; do rm -rf "$root/.weft-lab/etcd-$architecture"; done; fi
  for format in rpm debian tarball; do
    echo "Building the $format packages of $version"
    "$root/packaging/$format/build.sh" "$work" "$@" >/dev/null
  done
  notes >"$work/NOTES.txt"
  components "$@" >"$work/COMPONENTS.txt"
  check_etcd
  sums=$(cd "$work" && sha256sum -- *)
  echo "$sums" >"$work/SHA256SUMS"
  for file in "$work"/*; do
    mv "$file" "$out/"
    echo "Wrote $out/${file##*/}"
  done
  is_release || echo "$version is a development version. For a release, date its heading in CHANGELOG.md, and commit all changes."
}

fail() { echo "release.sh: $1" >&2; exit 1; }

# Ubuntu's etcd is older than Debian's.
check_etcd() {
  for etcd in $(grep '^etcd.[0-9]' "$work/COMPONENTS.txt" | cut -f 2); do
    is_current_etcd "$etcd" || fail "etcd $etcd is older than the $(released_etcd) of the last release: build on Debian, or set WEFT_ETCD"
  done
}

# The changelog's links work only in the repository, so the notes have their texts alone.
notes() {
  changelog_section | sed -E '1s/^## /# Weft /; s/^### /## /; s/\[([^]]*)\]\(docs\/[^)]*\)/\1/g'
  echo "Before an upgrade, read docs/operate/upgrades.md. The packages have the manual in /usr/share/doc/weft."
}

# Each line ends with its architectures, because their programs may have different sources.
components() {
  for architecture; do
    tar -xzOf "$work/weft-$version-$architecture.tar.gz" "weft-$version/files/usr/share/doc/weft/components" |
      sort -u | sed "s/$/|$architecture/"
  done | awk -F '|' '{ all[$1] = all[$1] (all[$1] ? " " : "\t") $2 } END { for (line in all) print line all[line] }' |
    LC_ALL=C sort -f
}

main "$@"
