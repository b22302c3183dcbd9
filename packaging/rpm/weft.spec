# build.sh has prepared the files. rpmbuild must neither change them nor add any.
%global __os_install_post %{nil}
%global debug_package %{nil}
%global _build_id_links none
# The bundled libraries are for Weft alone.
AutoReqProv: no

Name: weft
Version: @VERSION@
Release: 1
Summary: Docker Swarm's orchestrator and routing mesh as a program of its own
License: Apache-2.0
Requires: glibc >= 2.34, libstdc++ >= 8,@LIBATOMIC@ systemd, findutils, tar, util-linux, tzdata
Requires: nftables >= 1:0.9.8, iproute, (iptables-nft or iptables)
Requires: (docker-ce >= 3:20.10 or moby-engine >= 20.10)
Recommends: iputils, haproxy >= 2.6, rsync, socat, restic >= 0.14

%description
A service publishes a port, and every node of the cluster answers on it. Docker's
own command line manages services, nodes and networks. The containers run on the
host's Docker Engine.

%install
cp -a '%{contents}/.' '%{buildroot}'

%files
%config(noreplace) /etc/needrestart/conf.d/weft.conf
/usr/bin/weft
/usr/lib/weft
%ghost %attr(644, root, root) /usr/lib/weft/node.snapshot
/usr/lib/systemd/system/weft*
/usr/share/bash-completion/completions/weft
/usr/share/fish/vendor_completions.d/weft.fish
/usr/share/zsh/site-functions/_weft
/usr/share/man/man8/weft.8.gz
/usr/share/doc/weft

%post
@HOST_STEPS@

write_startup_snapshot /usr/lib/weft/node
replace_other_units rpmsave
mention_swarm_mode
# $1 counts the installed versions, which are two during an upgrade.
[ "$1" -gt 1 ] || systemctl -q enable weft-keeper.service weft.service || true
restart_units

%preun
[ "$1" -eq 0 ] || exit 0

@HOST_STEPS@

stop_units
remove_tasks_and_rules

%postun
[ ! -d /run/systemd/system ] || systemctl daemon-reload || true
