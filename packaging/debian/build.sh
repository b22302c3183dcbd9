#!/bin/sh
# build.sh DIRECTORY ARCHITECTURE...: writes weft_VERSION_ARCHITECTURE.deb there, from this checkout. See ../contents.sh.
. "$(dirname "$(readlink -f "$0")")/../contents.sh"

write_package() {
  file=weft_${version}_$architecture.deb
  size=$(du -sk "$package" | cut -f1)
  control=$package/DEBIAN
  mkdir "$control"
  for script in postinst prerm postrm; do
    with_host_steps "$root/packaging/debian/$script" >"$control/$script"
    chmod 755 "$control/$script"
  done
  (cd "$package" && find usr -type f -exec md5sum {} +) >"$control/md5sums"
  find "$package/etc" -type f -printf '/etc/%P\n' >"$control/conffiles"
  sed "s/@VERSION@/$version/; s/@ARCHITECTURE@/$architecture/; s/@SIZE@/$size/; s/@LIBATOMIC@/${needs_libatomic:+ libatomic1,}/" \
    "$root/packaging/debian/control" >"$control/control"
  compression=zstd
  [ -z "$draft" ] || compression=none
  SOURCE_DATE_EPOCH=$time dpkg-deb --root-owner-group -Z$compression -b "$package" "$out/$file" >/dev/null
}

command -v dpkg-deb >/dev/null || fail "dpkg-deb is missing: install the package dpkg"
build deb "$@"
