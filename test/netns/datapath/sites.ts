/** Puts a host into a private network, behind a router that has the host's address on the LAN and translates it. */
import { NFT_FROM_STDIN } from "../../support/nft-input.ts";
import { type Host, inNamespace, type Lab } from "./lab.ts";

/** The same at every site. */
export const PRIVATE_ADDRESS = "172.31.2.10";
const GATEWAY = "172.31.2.1";

/** `mtu`: of the private network. The site has no IPv6. */
export async function moveBehindNAT(lab: Lab, host: Host, mtu = 1500): Promise<void> {
  const { namespace: router } = await lab.place(`r${host.name}`);
  await batch(host.namespace, [
    `link set eth0 netns ${router}`,
    `link add eth0 mtu ${mtu} type veth peer name inside mtu ${mtu} netns ${router}`,
    `addr add ${PRIVATE_ADDRESS}/24 dev eth0`,
    "link set eth0 up",
    `route add default via ${GATEWAY}`,
  ]);
  await batch(router, [
    `addr add ${host.address}/24 dev eth0`,
    `addr add ${GATEWAY}/24 dev inside`,
    "link set eth0 up",
    "link set inside up",
  ]);
  await inNamespace(router, ["sysctl", "-qw", "net.ipv4.ip_forward=1"]);
  const rules = `table ip site {
    chain incoming { type nat hook prerouting priority -100; iifname eth0 dnat to ${PRIVATE_ADDRESS}; }
    chain outgoing { type nat hook postrouting priority 100; oifname eth0 snat to ${host.address}; }
  }`;
  await inNamespace(router, NFT_FROM_STDIN, rules);
}

async function batch(namespace: string, lines: readonly string[]): Promise<void> {
  await inNamespace(namespace, ["ip", "-batch", "-"], `${lines.join("\n")}\n`);
}
