#!/bin/sh
# uninstall.sh [--purge]: removes Weft as install.sh installed it, with this host's tasks, networks and rules of Weft.
# The node's state and configuration stay. --purge deletes them.
set -eu
export PATH="$PATH:/usr/sbin:/sbin"
lib=/usr/lib/weft
fail() { echo "uninstall.sh: $1" >&2; exit 1; }

@HOST_STEPS@

case $* in "" | --purge) ;; *) fail "takes no argument, or --purge" ;; esac
[ "$(id -u)" = 0 ] || fail "needs root"
[ "$(cat $lib/format)" = tarball ] || fail "a package has replaced this installation. Remove that package"
stop_units
remove_tasks_and_rules
xargs rm -f <$lib/other-files
rm -rf $lib /usr/share/doc/weft /etc/needrestart/conf.d/weft.conf
[ ! -d /run/systemd/system ] || systemctl daemon-reload
[ $# = 0 ] || delete_state old
