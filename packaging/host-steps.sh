# The steps that the installation and removal of all formats share (packaging/host-steps.sh).

units="weft.service weft.socket weft-discovery.socket weft-stopped.service weft-keeper.service"

# `make service` and npm's install-units.sh write units to /etc, which hide those of a package. They get the suffix $1.
replace_other_units() {
  for name in $units; do
    unit=/etc/systemd/system/$name
    if [ -f "$unit" ] && [ ! -L "$unit" ]; then
      mv "$unit" "$unit.$1"
      rm -f "/etc/systemd/system/multi-user.target.wants/$name"
      echo "weft: replaced $unit; the earlier one is $unit.$1" >&2
    fi
  done
  case $(readlink /usr/local/bin/weft || true) in
  */bin/weft) rm -f /usr/local/bin/weft ;;
  esac
}

# Writes the startup snapshot of the Node.js $1 to $1.snapshot, for bin/weft. conda-forge's build contains none, and so
# compiles its own modules at each start. The compiled code suits only this processor, so no package can bring the file.
# After a failure there is no such file, and commands only start more slowly.
write_startup_snapshot() {
  part=$1.snapshot.part
  # All users can read the file, so it must not capture the environment. The flag is that of bin/weft.
  {
    env -i "$1" --max-semi-space-size=8 --snapshot-blob="$part" --build-snapshot /dev/null &&
      env -i "$1" --snapshot-blob="$part" /dev/null &&
      chmod 644 "$part" && touch -r "$1" "$part" && sync "$part" && mv "$part" "$1.snapshot"
  } >/dev/null 2>&1 || rm -f "$part" "$1.snapshot"
}

# Weft starts beside an Engine in swarm mode too, because `weft import` needs it there.
mention_swarm_mode() {
  # The request would start a stopped Engine.
  [ -e /run/docker.pid ] || return 0
  # The Engine's socket has another path while Weft answers at the usual one.
  engine=/run/docker-engine.sock
  [ -L /run/docker.sock ] || engine=/run/docker.sock
  state=$(timeout 10 docker -H "unix://$engine" info --format '{{.Swarm.LocalNodeState}}' 2>/dev/null || true)
  case $state in
  active | pending | error | locked)
    echo "weft: this host's Docker Engine is in swarm mode. To move that swarm to Weft, see /usr/share/doc/weft/start/from-swarm.md" >&2
    ;;
  esac
}

# Starts Weft, or replaces the running daemon. The new daemon replaces the keeper. A disabled and stopped Weft stays so.
# Debian's scripts use Debian's own tools for this and for `stop_units`.
restart_units() {
  [ -d /run/systemd/system ] || return 0
  systemctl daemon-reload
  systemctl -q is-enabled weft.service || systemctl -q is-active weft.service || return 0
  systemctl start weft-keeper.service || true
  systemctl restart weft.service || report_failed_start
}

# The daemon's last line names the step, as the reboot after a skipped release.
report_failed_start() {
  echo "weft: the daemon does not start. See 'weft doctor' and 'journalctl -u weft'" >&2
  journalctl --sync 2>/dev/null || true
  journalctl -q -b -u weft -n 20 -o cat 2>/dev/null | grep '^weft daemon: ' | tail -n 1 >&2
}

stop_units() {
  systemctl -q disable weft.service weft-keeper.service || true
  [ ! -d /run/systemd/system ] || systemctl stop $units || true
}

# Removes the tasks and everything else that would not work without the daemon. The node's state stays.
remove_tasks_and_rules() {
  /usr/lib/weft/bin/weft reset --force --keep-data >/dev/null ||
    echo "weft: some containers, networks or rules are left. Start the Docker Engine, install weft again and repeat the removal" >&2
}

# Deletes the node's state and configuration, and the replaced units with the suffix $1.
delete_state() {
  rm -rf /etc/weft
  for name in $units; do rm -f "/etc/systemd/system/$name.$1"; done
  # The directory may be a file system of its own, which cannot be removed.
  [ ! -d /var/lib/weft ] || find /var/lib/weft -mindepth 1 -delete
  rmdir /var/lib/weft 2>/dev/null || true
}
