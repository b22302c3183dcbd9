#!/bin/bash
# Runs in the guest: mounts a system's file systems, runs the test files one after the other, and powers the guest off.
set -uo pipefail
for word in $(cat /proc/cmdline); do
  case $word in
  weft.root=*) root=${word#*=} ;;
  weft.modules=*) modules=${word#*=} ;;
  weft.tools=*) tools=${word#*=} ;;
  weft.work=*) work=${word#*=} ;;
  weft.counting=*) counting=${word#*=} ;;
  esac
done
export PATH=$root/node_modules/.bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin HOME=/root
# The new /tmp would hide a clone that lies there.
mount --bind "$root" /mnt
mount -t tmpfs tmpfs /run
mount -t tmpfs tmpfs /tmp
[ -d "$root" ] || mount --bind --mkdir /mnt "$root"
umount /mnt
mkdir -p /dev/shm /dev/pts /lib/modules /tmp/compiled
mount -t tmpfs tmpfs /dev/shm
mount -t devpts devpts /dev/pts
# udev makes these links on a host. An old nft opens /dev/stdin for its input.
ln -s /proc/self/fd /dev/fd
ln -s /proc/self/fd/0 /dev/stdin
mount --bind "$modules/lib/modules" /lib/modules
# systemd makes /dev/net/tun on a host, before its module is loaded.
modprobe tun
mountpoint -q /sys/fs/cgroup || mount -t cgroup2 cgroup2 /sys/fs/cgroup
[ -z "$tools" ] || tar -cC "$tools" . | tar -xC / --keep-directory-symlink
ip link set lo up
# V8's threads crash the process in the emulator.
export NODE_COMPILE_CACHE=/tmp/compiled GOGC=400 NODE_OPTIONS=--v8-pool-size=0
# All hosts of a test share one slow processor.
[ -n "$counting" ] || export WEFT_LAB_PATIENCE=10
cd "$root" || exit
cp -RP --remove-destination "$work/bundles/links/test" .
echo "The kernel is up: Linux $(uname -r), $(nft --version), $(ip -V)"
# CI may skip these tests only because they run here.
forbidden_skips='# this kernel has no (WireGuard|SCTP)$'
failed=0
export WEFT_LAB_LOGS=/tmp/logs
for file in $(cat "$work/files.txt"); do
  SECONDS=0
  rm -rf "$WEFT_LAB_LOGS"
  if [[ $file != *.test.ts ]]; then
    node --disable-warning=ExperimentalWarning "$file" || failed=$((failed + 1))
  elif timeout 3400 node --max-semi-space-size=64 --test-reporter=spec --test-force-exit "$file" 2>&1 |
    tee /tmp/output | sed -u 's/^/| /' && ! grep -E "$forbidden_skips" /tmp/output; then
    echo "passed  $file, $SECONDS s"
    grep ﹣ /tmp/output # the skipped tests, with their reasons
  else
    failed=$((failed + 1))
    echo "FAILED  $file, $SECONDS s"
    echo "The guest's load is $(cut -d ' ' -f 1 /proc/loadavg)"
    tail -v -n 40 "$WEFT_LAB_LOGS"/*.daemon.log 2>/dev/null
    sed -n '/failing tests:/,$p' /tmp/output | grep -vE '^$|^test at |^✖ .*[^)]$|did not finish before its parent' | head -n 300
  fi
done
# The kernel reports a device that it cannot free after ten seconds.
[ -n "$counting" ] || sleep 12
if dmesg | grep -E 'waiting for .* to become free|WARNING: CPU|BUG:'; then
  failed=$((failed + 1))
  echo "FAILED  the kernel has reported the faults above"
fi
echo "All is done: $failed failed"
echo o >/proc/sysrq-trigger
sleep 60
