#!/bin/sh
# install-node.sh DIRECTORY: installs conda-forge's Node.js for x86-64 there with micromamba, unless it is there already.
# The directory gets only what Weft runs: `node`, the libraries that it loads, and their licences. It is complete or absent.
# WEFT_CONDA_FORGE names another channel, such as a mirror of conda-forge.
set -eu
version=26.10.0
directory=$1
[ "$(cat "$directory/version" 2>/dev/null)" != "$version" ] || exit 0
rm -rf "$directory" "$directory.part"
command -v micromamba >/dev/null || exit 0
mkdir -p "$directory.part/nodejs"
work=$(readlink -f "$directory.part")
trap 'rm -rf "$work"' EXIT
prefix=$work/prefix nodejs=$work/nodejs

main() {
  echo "Installing Node.js $version from conda-forge (50 MB)"
  install_packages
  copy_program
  print_licenses >"$nodejs/LICENSES.txt"
  write_snapshot
  echo "$version" >"$nodejs/version"
  mv "$nodejs" "$directory"
}

# OpenSSL reads its configuration and modules below the prefix. With /etc these are the system's, which only root can write.
# The packages must suit the oldest glibc that Node.js supports, because they are copied to other hosts.
install_packages() {
  CONDA_OVERRIDE_GLIBC=2.28 micromamba create --quiet --yes --prefix "$prefix" --relocate-prefix /etc --always-copy \
    --override-channels --channel "${WEFT_CONDA_FORGE:-conda-forge}" "nodejs==$version"
}

# Node.js looks for its libraries in lib/ beside itself.
copy_program() {
  mkdir "$nodejs/lib"
  cp "$prefix/bin/node" "$nodejs/"
  env -u LD_LIBRARY_PATH ldd "$prefix/bin/node" | sed -n 's/.* => \(.*\) (0x.*/\1/p' | while read -r library; do
    case $library in "$prefix"/*) cp -L "$library" "$nodejs/lib/" ;; esac
  done
}

# Most licences are not installed. They are in the package's directory in micromamba's cache.
print_licenses() {
  for record in "$prefix"/conda-meta/*.json; do
    printf '\n--- %s: %s\n\n' "$(basename "$record" .json)" "$(field "$record" license)"
    package=$(field "$record" extracted_package_dir)
    for texts in "$package/info/licenses" "$package/share/licenses"; do
      [ ! -d "$texts" ] || find "$texts" -type f -exec cat {} +
    done
  done
}
field() { "$nodejs/node" -p 'require(process.argv[1])[process.argv[2]]' "$@"; }

# conda-forge's build lacks the snapshot of a started Node.js that others contain, and would need 60 ms more for each
# command. V8's cached code is left out, because it is for one model of processor.
write_snapshot() (
  cd "$work"
  : >empty.js
  echo '{ "builder": "empty.js", "withoutCodeCache": true }' >snapshot.json
  "$nodejs/node" --snapshot-blob "$nodejs/snapshot.blob" --build-snapshot-config snapshot.json
)

main
