/** The rules by which other programs read and write packet marks, with their default marks, masks and priorities. */
import { hex, markLayout } from "../../../src/node/datapath/desired/rules/mark.ts";
import { NFT_FROM_STDIN } from "../../support/nft-input.ts";
import type { OwnState } from "../../support/own-state.ts";
import { type Host, inNamespace } from "./lab.ts";

const TAILSCALE = `
iptables -I FORWARD -m mark --mark 0x40000/0xff0000 -j ACCEPT
iptables -t nat -I POSTROUTING -m mark --mark 0x40000/0xff0000 -j MASQUERADE
ip rule add priority 5210 fwmark 0x80000/0xff0000 lookup main
ip rule add priority 5230 fwmark 0x80000/0xff0000 lookup default
ip rule add priority 5250 fwmark 0x80000/0xff0000 unreachable
ip rule add priority 5270 lookup 52`;

const KUBE_PROXY = `
iptables -I FORWARD -m mark --mark 0x4000/0x4000 -j ACCEPT
iptables -I INPUT -m mark --mark 0x8000/0x8000 -j DROP
iptables -t nat -I POSTROUTING -m mark --mark 0x4000/0x4000 -j MASQUERADE`;

const CALICO = `
iptables -t raw -I PREROUTING -j MARK --set-xmark 0/0xf0000
iptables -t mangle -I PREROUTING -m mark --mark 0x10000/0x10000 -j ACCEPT
iptables -I FORWARD -m mark --mark 0x10000/0x10000 -j ACCEPT
iptables -I INPUT -m mark --mark 0x10000/0x10000 -j ACCEPT`;

/** For a peer with all addresses. Its rules are in either of two firewalls. */
const WG_QUICK = `
ip link add wg0 up type veth peer name wg0-peer
sysctl -qw net.ipv4.conf.all.src_valid_mark=1
iptables -t mangle -I PREROUTING -p udp -j CONNMARK --restore-mark
nft 'table inet wg-quick { chain premangle { type filter hook prerouting priority -150; meta l4proto udp meta mark set ct mark; }; }'
ip -4 route add default dev wg0 table 51820
ip -6 route add default dev wg0 table 51820`;

export async function addOtherPrograms(host: Host): Promise<void> {
  await host.run("sh", "-ec", [TAILSCALE, KUBE_PROXY, CALICO, WG_QUICK].join("\n"));
}

/** They name no priority, so the kernel puts them before all other rules. */
export async function changeWgQuickRules(host: Host, verb: "add" | "delete"): Promise<void> {
  for (const rule of ["not fwmark 51820 table 51820", "table main suppress_prefixlength 0"])
    for (const family of ["-4", "-6"])
      await host.run("ip", family, "rule", verb, ...rule.split(" "));
}

/**
 * Counts the packets with a bit of Weft's mark, around each of iptables' tables. Other bits do not count, because the kernel's
 * own multicast reports have some: it keeps their spare room in the mark's field.
 */
export async function countMarks(
  host: Host,
  own: OwnState,
): Promise<() => Promise<readonly string[]>> {
  const isMarked = `meta mark & ${hex(markLayout().mask)} != 0`;
  const chains = ["prerouting", "input", "forward", "output", "postrouting"].flatMap((hook) =>
    [-500, -151, -149, -99, -1, 1, 101, 500].map(
      (priority) =>
        `chain ${hook}_${priority} { type filter hook ${hook} priority ${priority}; ${isMarked} counter; }`,
    ),
  );
  await inNamespace(host.namespace, NFT_FROM_STDIN, `table inet seen {\n${chains.join("\n")}\n}`);
  own.defer(() => host.run("nft", "delete", "table", "inet", "seen"));
  return async () => {
    const listed = await host.run("nft", "list", "table", "inet", "seen");
    return [...listed.matchAll(/chain (\S+) \{[^}]*counter packets [1-9]/g)].map(
      ([, name = ""]) => name,
    );
  };
}
