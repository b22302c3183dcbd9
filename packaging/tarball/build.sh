#!/bin/sh
# build.sh DIRECTORY ARCHITECTURE...: writes weft-VERSION-ARCHITECTURE.tar.gz there, from this checkout. See ../contents.sh.
. "$(dirname "$(readlink -f "$0")")/../contents.sh"

write_package() {
  file=weft-$version-$architecture.tar.gz
  top=$stage/weft-$version
  mkdir "$top"
  with_host_steps "$root/packaging/tarball/install.sh" >"$top/install.sh"
  with_host_steps "$root/packaging/tarball/uninstall.sh" >"$lib/uninstall.sh"
  chmod 755 "$top/install.sh" "$lib/uninstall.sh"
  # Both scripts read this list.
  find "$package/usr" -path "$lib" -prune -o ! -type d -printf '/usr/%P\n' | sort >"$lib/other-files"
  mv "$package" "$top/files"
  level=6
  [ -z "$draft" ] || level=1
  tar -cf "$out/$file" -I "gzip -n$level" --sort=name --owner=0 --group=0 --mtime="@$time" -C "$stage" "weft-$version"
  rm -rf "$top"
}

build tarball "$@"
