#!/bin/bash
# run.sh [FILE…]: runs tests on the kernels of Debian 11, 12 and 13. KERNELS=trixie names one.
# Debian 11's kernel comes with its own nftables, iproute2 and conntrack. They are older than those of all supported hosts.
# QEMU uses KVM if it can, and otherwise emulates the processor. A test then takes ten to fifty times as long.
# The guest sees this machine's files and cannot change them.
# With COUNTING=1, a nanosecond in the guest is one instruction of its only processor, and idle time is skipped. So a
# program's cost there does not depend on this machine's load.
# The whole output of the tests is in .weft-lab/kernel/RELEASE/output.txt, while they run.
# A file that is no test runs as a program, and its output is printed.
set -euo pipefail
here=$(dirname "$(readlink -f "$0")")
root=${here%/test/kernel}
work=$root/.weft-lab/kernel
[ "$(id -u)" = 0 ] || { echo "kernel: needs root to install Debian packages" >&2; exit 1; }
[ "$(uname -m)" = x86_64 ] || { echo "kernel: supports x86-64 only" >&2; exit 1; }
mkdir -p "$work"
for program in qemu-system-x86_64 modprobe cpio busybox xz mmdebstrap; do
  command -v "$program" >/dev/null && continue
  # Two kernels can start at the same time, and apt refuses to run twice.
  flock "$work" apt-get install -qy --no-install-recommends qemu-system-x86 kmod cpio busybox-static xz-utils mmdebstrap >/dev/null
done

# Prints the directory of the release's kernel, and unpacks the kernel there first if it is absent.
kernel_of() {
  local apt=("$root/scripts/release-apt.sh" "$1") package
  "${apt[@]}" apt-get update >&2
  package=$("${apt[@]}" apt-cache depends linux-image-amd64 | awk '/Depends: linux-image/ { print $2 }')
  if [ ! -d "$package" ]; then
    echo "Fetching $package" >&2
    "${apt[@]}" apt-get download "$package" >&2
    dpkg -x "$package"_*.deb "$package.part"
    rm "$package"_*.deb
    # Debian 13 has moved /lib to /usr/lib.
    [ -d "$package.part/lib" ] || ln -s usr/lib "$package.part/lib"
    depmod -b "$package.part" "${package#linux-image-}"
    mv "$package.part" "$package"
  fi
  echo "$package"
}

# Makes an initrd that mounts this machine's files and then runs guest.sh.
make_initrd() {
  local package=$1 number=100 module file
  rm -rf initrd
  mkdir -p initrd/bin initrd/mods initrd/lower initrd/upper initrd/root initrd/proc initrd/sys initrd/dev
  cp "$(command -v busybox)" initrd/bin/busybox
  for module in virtio_pci 9pnet_virtio 9p overlay; do
    modprobe -d "$work/$package" -S "${package#linux-image-}" --show-depends "$module"
  done | awk '$1 == "insmod" && !seen[$2]++ { print $2 }' | while read -r file; do
    cp "$file" "initrd/mods/$number-$(basename "$file")"
    [[ $file != *.xz ]] || xz -d "initrd/mods/$number-$(basename "$file")"
    number=$((number + 1))
  done
  cp "$here/init.sh" initrd/init
  (cd initrd && find . | cpio -o -H newc --quiet | gzip -1) >initrd.gz
}

# Runs the test files on the kernel; fails when one of them does.
run_on() {
  local package=$1 files=$2
  # These settings make the emulator faster. An old processor avoids byte-wise copies. The kernel isolates no page tables
  # and clears no new buffers. Programs keep their addresses, so the emulator translates them only once.
  local processor=(-cpu Westmere) options="mitigations=off init_on_alloc=0 norandmaps no_timer_check tsc=reliable"
  # QEMU takes the first accelerator that starts. Only the emulator can count instructions.
  local kvm=()
  if [ -n "${COUNTING:-}" ]; then
    # Haswell has AVX2 and AES-NI. With ERMS, the emulator would count an instruction for each copied byte.
    processor=(-cpu "Haswell-noTSX,-erms,-pcid,-x2apic,-tsc-deadline,-invpcid" -icount "shift=0,sleep=off" -rtc clock=vm)
    # Today's servers need no isolation of page tables.
    options="pti=off norandmaps"
  elif "$here/has-kvm.sh"; then
    kvm=(-accel kvm)
  else
    # By a real clock, emulated programs would miss their own time limits. Idle time passes as usual.
    processor+=(-icount shift=0 -rtc clock=vm)
  fi
  # The kernel's command line is too short for all names.
  echo "$files" >files.txt
  "$root/node_modules/.bin/node" "$here/bundle.ts" bundles
  echo "Starting $package"
  qemu-system-x86_64 -machine q35 "${kvm[@]}" -accel tcg,thread=single,tb-size=1024 -smp 1 "${processor[@]}" -m 6G \
    -no-reboot -display none -serial stdio -monitor none \
    -kernel "$work/$package"/boot/vmlinuz-* -initrd initrd.gz \
    -append "console=ttyS0 quiet panic=-1 $options weft.root=$root weft.modules=$work/$package weft.tools=$tools weft.work=$PWD weft.counting=${COUNTING:-}" \
    -fsdev "local,id=files,path=/,security_model=none,readonly=on,multidevs=remap" \
    -device virtio-9p-pci,fsdev=files,mount_tag=files </dev/null | tee output.txt | sed -un 's/^| *✖/✖/; /^| /d; /The kernel is up/,/All is done/p'
  grep -q "All is done: 0 failed" output.txt
}

# Prints a list of test/runs/table.ts.
listed() { (cd "$root" && node_modules/.bin/node -p "require('./test/runs/table.ts').$1.join(' ')"); }

files=${*:-$(listed KERNEL_FILES)}
kernels=${KERNELS:-$(listed KERNELS)}
# The guest has no network, so the other versions of nft must be in the cache.
oldest_tools=$("$root/scripts/oldest-tools.sh")
(cd "$root" && node_modules/.bin/node -e 'await (await import("./src/lab/releases.ts")).rootOf("trixie")')
failed=""
for release in $kernels; do
  package=$(cd "$work" && kernel_of "$release")
  # Two kernels can run at the same time.
  mkdir -p "$work/$release"
  cd "$work/$release"
  tools=""
  [ "$release" != bullseye ] || tools=$oldest_tools
  make_initrd "$package"
  run_on "$package" "$files" || failed="$failed $package"
done
[ -z "$failed" ] || { echo "kernel: tests failed on$failed" >&2; exit 1; }
