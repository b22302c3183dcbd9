#!/bin/sh
# build.sh DIRECTORY ARCHITECTURE...: writes weft_VERSION_ARCHITECTURE.deb there, for amd64 or arm64, from this checkout.
# With WEFT_DEB_DRAFT=1 nothing is downloaded or compressed: a package for tests, without etcd if that is not here yet.
set -eu
root=$(dirname "$(dirname "$(dirname "$(readlink -f "$0")")")")
mkdir -p "$1"
out=$(readlink -f "$1")
shift
cache=$root/.weft-lab
stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT
export PATH="$root/node_modules/.bin:$PATH"

main() {
  for architecture; do
    case $architecture in
    amd64) cpu=x64 machine=x86_64 ;;
    arm64) cpu=arm64 machine=aarch64 ;;
    *) echo "build.sh: unknown architecture $architecture; it must be amd64 or arm64" >&2; exit 2 ;;
    esac
    package=$stage/$architecture
    lib=$package/usr/lib/weft
    mkdir -p "$lib/bin" "$package/DEBIAN"
    chmod 755 "$stage" "$package"
    add_program
    add_node
    add_koffi
    add_etcd
    add_shared_files
    add_control_files
    find "$package" -exec touch -hd "@$(build_time)" {} +
    file=$out/weft_$(version)_$architecture.deb
    dpkg-deb --root-owner-group -Z"$([ "${WEFT_DEB_DRAFT:-}" ] && echo none || echo zstd)" -b "$package" "$file" >/dev/null
    rm -rf "$package"
    echo "Wrote $file"
  done
}

# The version of package.json for a tagged release. Other builds sort before it, by the time of their commit.
version() {
  release=$(node -p "require('$root/package.json').version")
  if [ "$(git_here tag --points-at HEAD --list "v$release")" ] && ! has_changes; then
    echo "$release"
  else
    echo "$release~$(date -u -d "@$(build_time)" +%Y%m%d%H%M%S).$(git_here rev-parse --short=7 HEAD || echo unknown)"
  fi
}
git_here() { git -c safe.directory="$root" -C "$root" "$@" 2>/dev/null; }
has_changes() { [ -n "$(git_here status --porcelain --untracked-files=no)" ]; }
started=$(date +%s)
build_time() { if has_changes; then echo "$started"; else git_here log -1 --format=%ct || echo "$started"; fi; }

add_program() {
  install -m 755 "$root/bin/weft" "$lib/bin/"
  install -m 644 "$root/package.json" "$lib/"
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
  if [ "sha512-$hash" != "${locked#* }" ]; then echo "build.sh: the archive of $1 differs from package-lock.json" >&2; exit 1; fi
  rm -rf "$target"
  mkdir -p "$target"
  tar -xzf "$work"/*.tgz -C "$target" --strip-components=1
  echo "$locked" >"$target/.locked"
}

# conda-forge's Node.js, if scripts/setup.sh has installed it here. It has its libraries beside it. Otherwise npm's.
add_node() {
  nodejs=$root/node_modules/.nodejs
  if [ "$architecture" = amd64 ] && [ -x "$nodejs/node" ]; then
    cp -r "$nodejs/node" "$nodejs/lib" "$nodejs/snapshot.blob" "$lib/"
    strip_symbols "$lib/node" "$lib/lib"
    node_license=$nodejs/LICENSES.txt node_origin=" and its libraries, from conda-forge"
  else
    nodejs=$(module "node-linux-$cpu")
    install -m 755 "$nodejs/bin/node" "$lib/node"
    strip_symbols "$lib/node"
    node_license=$nodejs/LICENSE node_origin=""
  fi
}

# Without its symbols Node.js is a fifth smaller.
strip_symbols() {
  [ -z "${WEFT_DEB_DRAFT:-}" ] && command -v "$machine-linux-gnu-strip" >/dev/null || return 0
  find "$@" -type f -exec "$machine-linux-gnu-strip" --strip-unneeded {} +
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
  directory=$cache/etcd-$architecture
  if [ ! "$directory/etcd" -nt "$root/scripts/fetch-etcd.sh" ]; then
    [ -z "${WEFT_DEB_DRAFT:-}" ] || return 0
    "$root/scripts/fetch-etcd.sh" "$architecture" "$directory"
  fi
  install -m 755 "$directory/etcd" "$lib/etcd"
}

add_shared_files() {
  mkdir -p "$package/usr/lib/systemd/system" "$package/usr/share/doc/weft"
  install -m 644 "$root"/packaging/systemd/* "$package/usr/lib/systemd/system/"
  mv "$lib/dist/share"/* "$package/usr/share/"
  rmdir "$lib/dist/share"
  gzip -9n "$package/usr/share/man/man8/weft.8"
  doc=$package/usr/share/doc/weft
  install -m 644 "$root"/docs/*.md "$doc/"
  gzip -9nc "$root/CHANGELOG.md" >"$doc/changelog.gz"
  install -m 644 "$root/LICENSE" "$doc/copyright"
  {
    printf '\n\nThis package contains other programs and libraries, with the licences below.\n'
    printf '\n--- Node.js%s\n\n' "$node_origin"
    cat "$node_license"
    printf '\n--- koffi\n\n'
    cat "$root/node_modules/koffi/LICENSE.txt"
    if [ -e "$lib/etcd" ]; then printf '\n--- etcd, from Debian\n\n'; cat "$cache/etcd-$architecture/etcd.copyright"; fi
    cat "$lib/dist/LICENSES.txt"
  } >>"$doc/copyright"
  rm "$lib/dist/LICENSES.txt"
}

add_control_files() {
  for script in postinst prerm postrm; do install -m 755 "$root/packaging/debian/$script" "$package/DEBIAN/"; done
  (cd "$package" && find usr -type f -exec md5sum {} + >DEBIAN/md5sums)
  size=$(du -sk --exclude=DEBIAN "$package" | cut -f1)
  sed "s/@VERSION@/$(version)/; s/@ARCHITECTURE@/$architecture/; s/@SIZE@/$size/" "$root/packaging/debian/control" >"$package/DEBIAN/control"
}

main "$@"
