#!/bin/bash
# Prints a directory with the programs of Debian's newest Docker Engine that runs on this system. It unpacks them there
# first if it is absent. This system's packages do not change.
set -euo pipefail
apt=$(dirname "$(readlink -f "$0")")/release-apt.sh
engine=/var/cache/weft-lab/new-engine

# Any update of Debian testing can remove a package, or make it need newer libraries than this system has.
unpack() (
  release=$1
  mkdir "$release" && cd "$release" && mkdir bin || exit
  "$apt" "$release" apt-get -o Acquire::Retries=3 update || exit
  "$apt" "$release" apt-get -o Acquire::Retries=3 download {docker.io,containerd}/"$release" || exit
  for package in *.deb; do dpkg -x "$package" files || exit; done
  for call in "dockerd --version" "docker-proxy --version" "containerd --version" "containerd-shim-runc-v2 -v"; do
    read -r program flag <<<"$call"
    find files -type f -executable -name "$program" -exec mv {} bin \;
    "bin/$program" "$flag" || exit
  done
  mv -T bin "$engine"
)

mkdir -p "${engine%/*}"
# Two tests may ask at once.
exec 9>"$engine.lock"
flock 9
if [ ! -d "$engine" ]; then
  work=$(mktemp -d "$engine.XXXXXX")
  trap 'rm -rf "$work"' EXIT
  cd "$work"
  { unpack forky || { echo "Debian testing has no Engine that runs here; trying Debian 13's"; unpack trixie; }; } >&2
fi
echo "$engine"
