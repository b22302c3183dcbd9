#!/bin/bash
# Prepares a developer's machine for Weft's demo and tests. It can run again at any time.
#   setup.sh          Debian packages, npm packages, Node.js, build, kernel check
#   setup.sh test     the same, and the packages that only tests need
#   setup.sh slow     the same, and those of the slow tests
#   setup.sh release  the same, and those of the release check
#   setup.sh machines the same, and the emulator of test/machines and test/kernel
#   setup.sh soak     the same, and those of the soak
#   setup.sh programs the same, and the programs of test/programs
#   setup.sh search   the same, and those of all searches
#   setup.sh bench    the same, and the benchmark's programs
#   setup.sh deps     npm packages only (needs no root)
# A fresh Debian 12 or 13 with git and make is enough. The script installs only what is missing. It neither starts nor
# enables the services of new packages, and leaves running services alone.
set -euo pipefail
cd "$(dirname "$0")/.."
# The pinned Node.js comes first. dpkg needs the system's directories, which are not on the PATH after `su`.
export PATH=$PWD/node_modules/.bin:$PATH:/usr/sbin:/sbin

say() { printf '%s %s\n' "$arrow" "$*"; }
arrow="==>"; [ ! -t 1 ] || arrow=$'\033[1m==>\033[0m'
fail() { printf 'setup: %s\n' "$*" >&2; exit 1; }
trap 'on_exit' EXIT
on_exit() { restore_policy; [ -z "${apt_log:-}" ] || rm -f "$apt_log"; }

# program:package. Where releases differ, program:package|package: the script installs the first that apt knows.
required="nft:nftables ip:iproute2 iptables:iptables dockerd:docker.io docker:docker-cli|docker.io
  conntrack:conntrack ping:iputils-ping systemd-analyze:systemd
  busybox:busybox-static nginx:nginx-light dnsmasq:dnsmasq-base curl:curl ps:procps
  nsenter:util-linux tar:tar haproxy:haproxy htpasswd:apache2-utils pebble:pebble dig:bind9-dnsutils openssl:openssl
  rsync:rsync socat:socat /usr/share/zoneinfo/Etc/UTC:tzdata /usr/lib/$(uname -m)-linux-gnu/libatomic.so.1:libatomic1
  /usr/lib/python3/dist-packages/docker/__init__.py:python3-docker"
stream="/usr/lib/nginx/modules/ngx_stream_module.so:libnginx-mod-stream"
# The lab's hosts use the firewalls. This machine's own firewall does not change.
test="ufw:ufw firewall-cmd:firewalld mmdebstrap:mmdebstrap luacheck:lua-check restic:restic $stream"
# For the completions and the man page.
test="$test fish:fish zsh:zsh groff:groff-base"
# Debian 12's docker command has BuildKit built in.
grep -qs "^VERSION_CODENAME=bookworm$" /etc/os-release ||
  test="$test /usr/libexec/docker/cli-plugins/docker-buildx:docker-buildx"
# The committed eBPF programs and C libraries come from Debian 12's compiler, which Debian 13 does not have.
! grep -qs "^VERSION_CODENAME=bookworm$" /etc/os-release ||
  test="$test clang-14:clang-14 llvm-strip-14:llvm-14 /usr/include/bpf/bpf_helpers.h:libbpf-dev ld.lld-14:lld-14
    /usr/x86_64-linux-gnu/include/dlfcn.h:libc6-dev-amd64-cross /usr/aarch64-linux-gnu/include/dlfcn.h:libc6-dev-arm64-cross"
slow="sshd:openssh-server ssh:openssh-client ansible-playbook:ansible prometheus:prometheus
  keepalived:keepalived chromium:chromium promtool:promtool|prometheus h2load:nghttp2-client serf:serf npm:npm
  pg_ctlcluster:postgresql setfattr:attr setfacl:acl setcap:libcap2-bin lego:lego knotd:knot
  caddy:caddy"
soak="pg_ctlcluster:postgresql"
programs="pg_ctlcluster:postgresql etcdctl:etcd-client redis-server:redis-server mosquitto:mosquitto
  mosquitto_pub:mosquitto-clients memcached:memcached beanstalkd:beanstalkd bindfs:bindfs"
machines="qemu-system-x86_64:qemu-system-x86 mmdebstrap:mmdebstrap mkfs.ext4:e2fsprogs ssh:openssh-client faketime:faketime"
kernels="qemu-system-x86_64:qemu-system-x86 mmdebstrap:mmdebstrap modprobe:kmod cpio:cpio xz:xz-utils"
release="slirp4netns:slirp4netns original-awk:original-awk rpmbuild:rpm mariadbd:mariadb-server-core
  mariadb:mariadb-client-core sqlite3:sqlite3 redis-cli:redis-tools $soak $machines $kernels"
bench="$soak docker-registry:docker-registry wg:wireguard-tools perf:linux-perf keepalived:keepalived wrk:wrk iperf3:iperf3 /usr/bin/time:time caddy:caddy h2load:nghttp2-client $stream
  /usr/lib/python3/dist-packages/requests/__init__.py:python3-requests /usr/share/nodejs/ws/package.json:node-ws"

main() {
  case "${1:-}" in
    "") need_lab; install_packages "$required $(npm_package)" ;;
    test) need_lab; install_packages "$required $test $(npm_package)"; install_docker_cli ;;
    slow) need_lab; install_packages "$required $test $slow"; install_docker_cli; install_tools ;;
    release) need_lab; install_packages "$required $test $slow $release"; install_docker_cli; install_tools ;;
    machines) need_lab; install_packages "$required $machines $kernels $(npm_package)" ;;
    soak) need_lab; install_packages "$required $soak $(npm_package)"; install_docker_cli; install_proxies ;;
    programs) need_lab; install_packages "$required $programs $(npm_package)"; install_docker_cli ;;
    search) need_lab; install_packages "$required $test $slow $soak $programs $kernels"; install_docker_cli; install_proxies ;;
    bench) need_lab; install_packages "$required $bench restic:restic $(npm_package)"; install_docker_cli; install_compose; install_proxies ;;
    deps) need_libatomic; install_modules; link_node; return ;;
    *) fail "unknown argument $1; it takes none, 'test', 'slow', 'release', 'machines', 'soak', 'programs', 'search', 'bench' or 'deps'" ;;
  esac
  case "${1:-}" in test | slow | release | soak | search) install_new_engine ;; esac
  install_etcd
  install_modules
  link_node
  need_types
  install_node
  say "Compiling"
  node --run compile
  say "Checking the kernel"
  node --disable-warning=ExperimentalWarning src/lab/check.ts
}

# Stops on a machine that cannot have the lab's hosts, before anything is installed. src/lab/check.ts checks the rest later.
need_lab() {
  [ "$(uname -s)" = Linux ] || no_lab "they need Linux."
  [ "$(id -u)" = 0 ] || no_lab "they need root. Run this as root ('sudo make …'). It installs Debian packages."
  need_kernel namespaces true
  need_kernel "overlay mounts" mount -t overlay -o lowerdir=/etc:/opt weft-check /mnt
  grep -qE ' /sys/fs/cgroup[^ ]* cgroup2? rw' /proc/mounts || no_lab "/sys/fs/cgroup has no writable control groups."
  command -v ip >/dev/null || return 0
  need_kernel "veth links" ip link add weft0 type veth peer name weft1
  need_kernel "VXLAN links" ip link add weft0 type vxlan id 1 dstport 4789
}

# need_kernel FEATURE COMMAND…: tries the command in temporary namespaces.
need_kernel() {
  local error
  error=$(unshare --net --mount "${@:2}" 2>&1) || no_lab "the kernel or the container allows no $1 ($error)."
}

no_lab() {
  fail "the lab's hosts cannot run here: $1
Nothing was installed. 'npm ci && npm test' needs no root, and also runs in an unprivileged container."
}

# Weft brings Node.js for x86-64 and ARM64 only.
need_types() {
  [ "$(node -p 'process.versions.node.split(".")[0]')" -ge 26 ] ||
    fail "Weft brings no Node.js for this processor ($(uname -m)). Install Node.js 26; this is $(node -v)."
}

# --- Debian packages -------------------------------------------------------

install_packages() {
  local pair missing=() names=() packages=()
  for pair in $1; do
    command -v "${pair%%:*}" >/dev/null && continue
    [ ! -e "${pair%%:*}" ] || continue # a file that is no program
    missing+=("${pair%%:*}"); names+=("${pair##*:}")
  done
  # npm and curl need certificates, which come without a program.
  [ -e /etc/ssl/certs/ca-certificates.crt ] || { missing+=("CA certificates"); names+=(ca-certificates); }
  if [ "${#missing[@]}" = 0 ]; then say "All Debian packages are there"; return; fi
  command -v apt-get >/dev/null ||
    fail "missing: ${missing[*]}. This is not a Debian system: install them by its own means."
  forbid_service_starts
  apt_log=$(mktemp)
  apt "Updating package lists" update || say "The package lists cannot be updated; using the present ones"
  mapfile -t packages < <(for pair in "${names[@]}"; do known_package "$pair"; done | sort -u)
  say "Installing Debian packages: ${packages[*]}"
  local before; before=$(installed)
  apt "Installing" install -y --no-install-recommends "${packages[@]}" || {
    tail -n 20 "$apt_log" >&2
    fail "apt-get could not install ${packages[*]}; its output is above."
  }
  restore_policy
  leave_disabled "$(comm -13 <(echo "$before") <(installed))"
}

# The first of the names in "docker-cli|docker.io" that apt can install; the last when it knows none.
known_package() {
  local name
  for name in ${1//|/ }; do
    # Each question to apt takes a second, and the last name needs none.
    if [ "$name" = "${1##*|}" ] || apt-cache show "$name" >/dev/null 2>&1; then break; fi
  done
  echo "$name"
}

# Runs apt-get with its output in a file, and shows its progress.
apt() {
  local what=$1 done=0 pid last=""; shift
  : >"$apt_log"
  DEBIAN_FRONTEND=noninteractive apt-get -q -o Dpkg::Use-Pty=0 -o Dpkg::Options::=--force-confold \
    "$@" >>"$apt_log" 2>&1 </dev/null & pid=$!
  while kill -0 "$pid" 2>/dev/null; do
    local step; step=$(grep -E '^(Get:|Unpacking |Setting up )' "$apt_log" | tail -n 1 | cut -c1-70 || true)
    if [ "$step" != "$last" ]; then printf '    %s: %s\n' "$what" "$step"; last=$step; fi
    sleep 1
  done
  wait "$pid" || done=$?
  return "$done"
}

installed() { dpkg-query -W -f '${db:Status-Abbrev} ${Package}\n' | awk '$1 == "ii" { print $2 }' | sort; }

# Debian starts a service when its package is installed, unless this program ends with status 101.
policy=/usr/sbin/policy-rc.d
policy_kept=""
policy_ours=""
forbid_service_starts() {
  if [ -e "$policy" ]; then policy_kept=$policy.weft-setup; mv "$policy" "$policy_kept"; fi
  policy_ours=yes
  printf '#!/bin/sh\nexit 101\n' >"$policy"
  chmod 755 "$policy"
}
restore_policy() {
  [ -n "$policy_ours" ] || return 0
  rm -f "$policy"
  [ -z "$policy_kept" ] || mv "$policy_kept" "$policy"
  policy_ours="" policy_kept=""
}

# Keeps the services of new packages from starting at the next boot.
leave_disabled() {
  local package units
  command -v systemctl >/dev/null || return 0
  units=$(for package in $1; do dpkg -L "$package"; done |
    sed -nE 's#^(/usr)?/lib/systemd/system/([^/@]*\.(service|socket))$#\2#p' | sort -u)
  [ -n "$units" ] || return 0
  # shellcheck disable=SC2086 # a list of names
  systemctl disable -q $units >/dev/null 2>&1 || true
  say "Installed but neither started nor enabled: $(echo $units)"
}

# --- etcd ------------------------------------------------------------------

# Several managers keep the cluster's state in etcd 3.5. Debian 12's own is 3.4, which loses events.
install_etcd() {
  [ ! .weft-lab/etcd -nt scripts/fetch-etcd.sh ] || return 0
  say "Fetching etcd for clusters with several managers (11 MB)"
  scripts/fetch-etcd.sh "$(dpkg --print-architecture)" .weft-lab ||
    say "etcd could not be fetched. Without it this host can be the only manager, or a worker. Run this again"
}

# --- Debian's newest Docker Engine -----------------------------------------

install_new_engine() {
  local directory
  directory=$(scripts/new-engine.sh) || fail "Debian's newest Docker Engine could not be fetched; the output is above."
  say "Some hosts of the tests run $("$directory/dockerd" --version)"
}

# --- Docker's newest CLI ---------------------------------------------------

# Many users have a newer CLI than Debian's, and it sends other requests.
docker_cli_version=29.5.2
install_docker_cli() {
  local prefix=$PWD/.weft-lab/docker-cli
  local without="the tests use this machine's docker command, and skip those of Docker's newest CLI"
  [[ "$("$prefix/bin/docker" --version 2>/dev/null)" != *" $docker_cli_version,"* ]] || return 0
  command -v micromamba >/dev/null || { say "micromamba is not installed: $without"; return; }
  say "Installing Docker's CLI $docker_cli_version from conda-forge (10 MB)"
  rm -rf "$prefix"
  micromamba create --quiet --yes --prefix "$prefix" --override-channels \
    --channel "${WEFT_CONDA_FORGE:-conda-forge}" "docker-cli==$docker_cli_version" ||
    say "It could not be installed: $without"
}

# Debian 12 has only version 1, which `weft compose convert` cannot use.
compose_version=5.5.1
install_compose() {
  local prefix=$PWD/.weft-lab/docker-compose without="the tests skip those of Docker Compose"
  ! compgen -G "$prefix/conda-meta/docker-compose-$compose_version-*" >/dev/null || return 0
  command -v micromamba >/dev/null || { say "micromamba is not installed: $without"; return; }
  say "Installing Docker Compose $compose_version from conda-forge"
  rm -rf "$prefix"
  micromamba create --quiet --yes --prefix "$prefix" --override-channels \
    --channel "${WEFT_CONDA_FORGE:-conda-forge}" "docker-compose==$compose_version" ||
    say "It could not be installed: $without"
}

install_tools() {
  install_compose
  install_proxies
  install_from_conda opentofu "opentofu==1.11.5 terraform-provider-docker==4.2.0" "the tests of Swarm's tools are skipped"
}

# The benchmark compares Weft's proxy with these, and the tests run Traefik. Debian has no Traefik, and an old Caddy.
install_proxies() {
  install_from_conda proxies "traefik==3.7.1 caddy==2.11.2" "the tests with Traefik and the benchmark's part https cannot run"
}

# Arguments: a directory in .weft-lab, the packages, and what happens without them.
install_from_conda() {
  local prefix=$PWD/.weft-lab/$1 packages=$2 without=$3
  [ "$(cat "$prefix/versions" 2>/dev/null)" != "$packages" ] || return 0
  command -v micromamba >/dev/null || { say "micromamba is not installed: $without"; return; }
  say "Installing $packages from conda-forge"
  rm -rf "$prefix"
  # shellcheck disable=SC2086 # a list of packages
  micromamba create --quiet --yes --prefix "$prefix" --override-channels \
    --channel "${WEFT_CONDA_FORGE:-conda-forge}" $packages ||
    { say "They could not be installed: $without"; return; }
  echo "$packages" >"$prefix/versions"
}

# --- npm packages and Node.js ----------------------------------------------

# npm, with the system's Node.js, is needed only while packages are missing.
npm_package() { modules_current || echo "npm:npm"; }

need_libatomic() {
  [ "$(uname -s)" != Linux ] || [[ $(ldconfig -p) = *libatomic.so.1* ]] ||
    fail "Node.js needs libatomic. Install the package libatomic1 (Debian, Ubuntu) or libatomic (Fedora, RHEL)."
}

install_modules() {
  if modules_current; then say "All npm packages are there"; return; fi
  command -v npm >/dev/null || fail "npm is missing. Run 'make setup' as root, or 'apt-get install npm'."
  [ ! -L node_modules ] || fail "node_modules is a link to $(readlink node_modules) and is out of date; run 'npm ci' there."
  say "Installing npm packages (npm ci; up to a minute)"
  # The packages' scripts would run on the system's Node.js, which may be too old. No package needs them.
  # npm 8 leaves out optional packages that need a newer Node.js than the system's. They run on the pinned one.
  local options=()
  [ "$(npm --version | cut -d . -f 1)" -gt 8 ] || options=(--node-version=26.0.0)
  npm ci --ignore-scripts --no-audit --no-fund --loglevel=error "${options[@]}" & local pid=$! seconds=0 node
  while kill -0 "$pid" 2>/dev/null; do
    sleep 1; seconds=$((seconds + 1))
    [ $((seconds % 10)) != 0 ] || printf '    npm ci: %d s\n' "$seconds"
  done
  wait "$pid" || fail "npm ci failed; its output is above."
  hash -r # bash remembers the path of the removed Node.js
  modules_current || fail "npm ci succeeded, but its packages differ from package-lock.json."
}

# The Node.js that the packages contain.
install_node() {
  node scripts/fetch-node.ts "$(node -p 'process.arch.replace("x64", "amd64")')" node_modules/.nodejs
  # The directory is new after each change of the program.
  [ ! -e node_modules/.nodejs ] || [ -e node_modules/.nodejs/node.snapshot ] ||
    (. packaging/host-steps.sh && write_startup_snapshot node_modules/.nodejs/node)
  link_node
}

# Puts conda-forge's Node.js on the PATH, or else npm's.
link_node() {
  local program
  for program in node_modules/.nodejs/node node_modules/node-linux-*/bin/node; do
    if [ -x "$program" ]; then ln -sfn "../${program#node_modules/}" node_modules/.bin/node; break; fi
  done
  hash -r # bash remembers the path of the system's Node.js
}

# Whether every package of the lock file is installed in its version. Packages for other systems do not count.
modules_current() {
  command -v node >/dev/null && node -e '
    const { readFileSync } = require("fs");
    const packages = (file) => JSON.parse(readFileSync(file, "utf8")).packages;
    let have;
    try { have = packages("node_modules/.package-lock.json"); } catch { process.exit(1); }
    const wanted = Object.entries(packages("package-lock.json")).filter(([path]) => path !== "");
    const nodejs = `node_modules/node-${process.platform}-${process.arch}`;
    const lacks = ([path, { version, optional }]) =>
      have[path] === undefined ? !optional || path === nodejs : have[path].version !== version;
    process.exit(wanted.some(lacks) ? 1 : 0);
  '
}

main "$@"
