# shellcheck shell=sh
# The files that Weft's packages of all formats install. Each format's build.sh includes this file, defines `write_package`,
# and calls `build FORMAT DIRECTORY ARCHITECTURE...`. The architectures are amd64 and arm64.
#   WEFT_ETCD=FILE        the etcd to include, for a system whose apt cannot fetch one
#   WEFT_DEB_DRAFT=1      packages of any format for tests: not compressed, and with only the etcd and Node.js that are here
#   SOURCE_DATE_EPOCH=N   the time in the version and of the files, in place of the commit's
#   WEFT_PACKAGE_VERSION  the version, for a copy of the checkout without its history
set -eu
umask 022
root=$(dirname "$(dirname "$(dirname "$(readlink -f "$0")")")")
cache=$root/.weft-lab
draft=${WEFT_DEB_DRAFT:-}
stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT
export PATH="$root/node_modules/.bin:$PATH"
. "$root/packaging/version.sh"

# `write_package` finds the files below $package. It writes $file in the directory $out.
build() {
  format=$1
  mkdir -p "$2"
  out=$(readlink -f "$2")
  shift 2
  time=${SOURCE_DATE_EPOCH:-$(build_time)}
  version=${WEFT_PACKAGE_VERSION:-$(package_version "$time")}
  for architecture; do
    case $architecture in
    amd64) cpu=x64 machine=x86_64 elf_machine=62 ;;
    arm64) cpu=arm64 machine=aarch64 elf_machine=183 ;;
    *) fail "unknown architecture $architecture; it must be amd64 or arm64" ;;
    esac
    package=$stage/$architecture
    lib=$package/usr/lib/weft
    mkdir -p "$lib/bin"
    add_etcd
    add_program
    add_node
    add_koffi
    add_shared_files
    add_components
    chmod -R u=rwX,go=rX "$package"
    find "$package" -exec touch -hd "@$time" {} +
    write_package
    rm -rf "$package"
    echo "Wrote $out/$file"
  done
}

fail() { echo "build.sh: $1" >&2; exit 1; }

# with_host_steps FILE: prints that script, with the functions of host-steps.sh in place of the line @HOST_STEPS@.
with_host_steps() { sed -e "/^@HOST_STEPS@$/{r $root/packaging/host-steps.sh" -e 'd;}' "$1"; }

add_program() {
  install -m 755 "$root/bin/weft" "$lib/bin/"
  install -m 644 "$root/package.json" "$lib/"
  # Messages name this format's commands (src/base/installation.ts).
  echo "$format" >"$lib/format"
  node "$root/scripts/build.ts" "$lib/dist"
  mkdir -p "$package/usr/bin"
  ln -s ../lib/weft/bin/weft "$package/usr/bin/weft"
}

# The directory of an npm package for the architecture: this checkout's, or a copy in the cache.
module() {
  if [ -e "$root/node_modules/$1" ]; then echo "$root/node_modules/$1"; return; fi
  fetch_module "$1"
  echo "$cache/$architecture/node_modules/$1"
}

# npm installs packages of this machine's architecture only. So it downloads the archive, and the lock file has its hash.
fetch_module() {
  target=$cache/$architecture/node_modules/$1
  locked=$(node -p "const { version, integrity } = require('$root/package-lock.json').packages['node_modules/$1']; version + ' ' + integrity")
  [ "$(cat "$target/.locked" 2>/dev/null)" != "$locked" ] || return 0
  work=$(mktemp -d -p "$stage")
  (cd "$work" && npm pack --silent "$1@${locked% *}" >/dev/null)
  hash=$(node -p 'require("crypto").createHash("sha512").update(require("fs").readFileSync(process.argv[1])).digest("base64")' "$work"/*.tgz)
  [ "sha512-$hash" = "${locked#* }" ] || fail "the archive of $1 differs from package-lock.json"
  rm -rf "$target"
  mkdir -p "$target"
  tar -xzf "$work"/*.tgz -C "$target" --strip-components=1
  echo "$locked" >"$target/.locked"
}

# conda-forge's build, or else npm's. A draft has the one that this checkout runs on.
# npm's build needs libatomic, which minimal systems lack.
add_node() {
  nodejs=$cache/$architecture/nodejs
  if [ -z "$draft" ]; then
    node "$root/scripts/fetch-node.ts" "$architecture" "$nodejs"
  elif [ "$(uname -m)" = "$machine" ]; then
    nodejs=$root/node_modules/.nodejs
  fi
  if [ -d "$nodejs" ]; then
    cp -r "$nodejs/node" "$nodejs/lib" "$lib/"
    node_components=$(cat "$nodejs/components")
    needs_libatomic=""
  else
    nodejs=$(module "node-linux-$cpu")
    install -m 755 "$nodejs/bin/node" "$lib/node"
    node_components=$(component Node.js "$(version_in "$nodejs")" MIT "npm, a third party's node-linux-$cpu")
    needs_libatomic=yes
  fi
  # Without its symbols Node.js is a fifth smaller.
  [ -z "$draft" ] && command -v "$machine-linux-gnu-strip" >/dev/null || return 0
  (cd "$lib" && find . \( -path ./node -o -path './lib/*' \) -exec "$machine-linux-gnu-strip" --strip-unneeded {} +)
}

# The bundle contains all other npm packages. Koffi's sources in C++ and its library for musl are left out.
add_koffi() {
  mkdir -p "$lib/node_modules/@koromix"
  koffi=$(module "@koromix/koffi-linux-$cpu")
  cp -r "$koffi" "$lib/node_modules/@koromix/"
  rm -rf "$lib/node_modules/@koromix/koffi-linux-$cpu"/musl_* "$lib/node_modules/@koromix/koffi-linux-$cpu/.locked"
  (cd "$root/node_modules" && find koffi \( -name '*.js' -o -name '*.cjs' -o -name package.json -o -name LICENSE.txt \) \
    ! -path '*/doc/*' ! -path '*/vendor/*' | tar -cT - | tar -xC "$lib/node_modules")
}

# For clusters with several managers.
add_etcd() {
  etcd=${WEFT_ETCD:-$cache/etcd-$architecture/etcd}
  if [ -n "${WEFT_ETCD:-}" ]; then
    check_given_etcd
  elif [ -n "$draft" ]; then
    [ -x "$etcd" ] || return 0
  elif [ ! "$etcd" -nt "$root/scripts/fetch-etcd.sh" ]; then
    "$root/scripts/fetch-etcd.sh" "$architecture" "${etcd%/*}" ||
      fail "take the newest etcd 3.5 for $architecture from etcd's own releases, and run: WEFT_ETCD=FILE make $format ARCH=$architecture"
  fi
  install -m 755 "$etcd" "$lib/etcd"
}

check_given_etcd() {
  # Byte 18 of an ELF file names the processor.
  [ "$(od -An -tu1 -j18 -N1 "$etcd" 2>/dev/null | tr -d ' ')" = "$elf_machine" ] ||
    fail "WEFT_ETCD names $etcd, which is no program for $architecture. Build one architecture at a time, with ARCH"
  [ "$(uname -m)" = "$machine" ] || return 0
  install -m 755 "$etcd" "$stage/etcd"
  is_current_etcd "$("$stage/etcd" --version 2>&1 | sed -n 's/^etcd Version: //p')" ||
    fail "WEFT_ETCD names $etcd, which is not etcd $(released_etcd) or a later 3.5"
}

add_shared_files() {
  mkdir -p "$package/usr/lib/systemd/system" "$package/usr/share/doc/weft"
  install -m 644 "$root"/packaging/systemd/* "$package/usr/lib/systemd/system/"
  install -D -m 644 "$root/packaging/needrestart/weft.conf" "$package/etc/needrestart/conf.d/weft.conf"
  mv "$lib/dist/share"/* "$package/usr/share/"
  rmdir "$lib/dist/share"
  gzip -9n "$package/usr/share/man/man8/weft.8"
  doc=$package/usr/share/doc/weft
  (cd "$root/docs" && find . -type f -exec install -D -m 644 {} "$doc/{}" \;)
  # The manual links to the pages of modules, and they link back.
  (cd "$root" && find src bench test -name '*.md' -exec install -D -m 644 {} "$doc/{}" \;)
  find "$doc/src" "$doc/bench" "$doc/test" -name '*.md' -exec sed -i -E 's#\]\(((\.\./)+)docs/#](\1#g' {} +
  (cd "$root/docs" && find . -name '*.md' -exec sed -i -E 's#\]\(((\.\./)*)\.\./(src|bench|test)/#](\1\3/#g' "$doc/{}" \;)
  gzip -9nc "$root/CHANGELOG.md" >"$doc/changelog.gz"
  sed -i 's|(\.\./\.\./CHANGELOG\.md)|(../changelog.gz)|' "$doc"/operate/*.md
  install -m 644 "$root/LICENSE" "$doc/copyright"
  {
    printf '\n\nThis package contains other programs and libraries, with the licences below.\n'
    printf '\n--- Node.js\n\n'
    cat "$nodejs/LICENSE"
    printf '\n--- koffi\n\n'
    cat "$root/node_modules/koffi/LICENSE.txt"
    printf '\n--- etcd\n\n'
    cat "$etcd.copyright" 2>/dev/null || echo "Apache License 2.0, as above."
    cat "$lib/dist/LICENSES.txt"
  } >>"$doc/copyright"
  rm "$lib/dist/LICENSES.txt"
}

# The list has everything that the host's own updates do not reach. It also has libnftables, because of its licence.
add_components() {
  {
    echo "$node_components"
    [ ! -e "$lib/etcd" ] || component etcd "$(etcd_version)" Apache-2.0 "$(etcd_source)"
    component koffi "$(version_in "$root/node_modules/koffi")" MIT npm
    sed 's/$/\tnpm/' "$lib/dist/bundled.tsv"
    component libnftables - GPL-2.0-only "the host: loaded at run time, not bundled"
  } >"$doc/components"
  rm "$lib/dist/bundled.tsv"
}

# component NAME VERSION LICENCE SOURCE
component() { printf '%s\t%s\t%s\t%s\n' "$@"; }

etcd_source() { cat "$etcd.source" 2>/dev/null || echo "a file on the build machine"; }

# A given etcd for another processor cannot be asked, so its checksum identifies it.
etcd_version() {
  if [ -z "${WEFT_ETCD:-}" ] && [ -e "$etcd.version" ]; then
    cat "$etcd.version"
  elif [ "$(uname -m)" = "$machine" ]; then
    "$lib/etcd" --version | sed -n 's/^etcd Version: //p'
  else
    echo "sha256:$(sha256sum <"$etcd" | cut -d' ' -f1)"
  fi
}
