#!/bin/sh
# build.sh DIRECTORY ARCHITECTURE...: writes weft-VERSION-1.MACHINE.rpm there, from this checkout. See ../contents.sh.
. "$(dirname "$(readlink -f "$0")")/../contents.sh"

write_package() {
  file=weft-$version-1.$machine.rpm
  # Only Debian's zsh looks in vendor-completions.
  mv "$package/usr/share/zsh/vendor-completions" "$package/usr/share/zsh/site-functions"
  with_host_steps "$root/packaging/rpm/weft.spec" |
    sed "s/@VERSION@/$version/; s/@LIBATOMIC@/${needs_libatomic:+ libatomic,}/" >"$stage/weft.spec"
  compression=w9.zstdio
  [ -z "$draft" ] || compression=w.ufdio
  SOURCE_DATE_EPOCH=$time rpmbuild -bb --quiet --target "$machine-linux" --define "contents $package" \
    --define "_topdir $stage/rpm" --define "_dbpath $stage/rpm/db" --define "_rpmdir $stage" --define "_build_name_fmt $file" \
    --define "_binary_payload $compression" "$stage/weft.spec"
  mv "$stage/$file" "$out/"
}

command -v rpmbuild >/dev/null || fail "rpmbuild is missing: run 'apt-get install rpm' or 'dnf install rpm-build'"
build rpm "$@"
