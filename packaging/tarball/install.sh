#!/bin/sh
# Installs Weft from this directory and starts it, or replaces the installed version. Tasks and connections continue.
# To remove Weft, run /usr/lib/weft/uninstall.sh.
set -eu
umask 022
export PATH="$PATH:/usr/sbin:/sbin"
files=$(dirname "$(readlink -f "$0")")/files
lib=/usr/lib/weft
fail() { echo "install.sh: $1" >&2; exit 1; }

@HOST_STEPS@

check_host() {
  [ "$(id -u)" = 0 ] || fail "needs root"
  [ ! -e $lib/bin/weft ] || [ "$(cat $lib/format 2>/dev/null)" = tarball ] ||
    fail "Weft is installed as a package. Upgrade that package, or remove it first"
  missing=""
  for tool in systemctl nft ip iptables-nft nsenter setpriv find; do
    command -v $tool >/dev/null || missing="$missing $tool"
  done
  [ -z "$missing" ] || fail "install these programs first:$missing"
  [ -e /usr/share/zoneinfo/Etc/UTC ] || fail "install the package tzdata first: schedules need its time zones"
}

# The installed version stays until the new one is complete and runs.
replace_program() {
  rm -rf $lib.new $lib.old
  trap 'rm -rf $lib.new' EXIT
  cp -R "$files$lib" $lib.new
  chmod -R u=rwX,go=rX $lib.new
  write_startup_snapshot $lib.new/node
  $lib.new/bin/weft version ||
    fail "this Weft does not run here. If the message above names a library, install it. Otherwise take the archive for this processor ($(uname -m))"
  [ ! -e $lib ] || mv $lib $lib.old
  mv $lib.new $lib
}

replace_other_files() {
  while read -r file; do
    if [ -L "$files$file" ]; then ln -sfn "$(readlink "$files$file")" "$file"; else install -D -m 644 "$files$file" "$file"; fi
  done <$lib/other-files
  # Files that only the replaced version has.
  [ ! -e $lib.old/other-files ] || grep -vxFf $lib/other-files $lib.old/other-files | xargs -r rm -f
  rm -rf $lib.old
  conf=/etc/needrestart/conf.d/weft.conf
  [ -e $conf ] || install -D -m 644 "$files$conf" $conf
}

[ $# = 0 ] || fail "takes no arguments"
check_host
is_first=yes
[ ! -e $lib/bin/weft ] || is_first=""
replace_program
replace_other_files
# SELinux labels a file by its path.
! command -v restorecon >/dev/null || restorecon -R $lib || true
replace_other_units old
mention_swarm_mode
[ -z "$is_first" ] || systemctl -q enable weft-keeper.service weft.service
restart_units
