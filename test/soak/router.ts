/** A client behind a container that forwards its packets and its DNS queries, as a VPN's server does. */
import type { Host } from "../../src/lab/host.ts";
import { NetworkOf, type Place } from "../../src/lab/place.ts";

/** The resolver address in containers. */
export const NAMESERVER = "127.0.0.11";
/** The client's gateway and resolver. */
export const ROUTER_ADDRESS = "192.168.8.1";

const RULES = `table inet vpn {
  chain hide { type nat hook postrouting priority 100; iifname wg0 masquerade; }
}`;

/** Starts the router in this overlay network, and returns the client's place. Both end with the lab. */
export async function clientBehindRouter(host: Host, network: string): Promise<Place> {
  const router = await pidOfNew(host, "router", network);
  const client = await pidOfNew(host, "routed", "none");
  const run = (pid: number, ...lines: readonly string[]) =>
    host.execOk(["nsenter", "-t", `${pid}`, "-n", "sh", "-ec", lines.join("\n")]);
  await run(
    router,
    `ip link add wg0 up type veth peer name wg0 netns ${client}`,
    `ip address add ${ROUTER_ADDRESS}/24 dev wg0`,
    "sysctl -qw net.ipv4.ip_forward=1",
    `nft '${RULES}'`,
    `dnsmasq --conf-file=/dev/null --pid-file= --no-resolv --no-hosts --cache-size=0 --server=${NAMESERVER} --bind-interfaces --listen-address=${ROUTER_ADDRESS}`,
  );
  await run(
    client,
    "ip link set wg0 up",
    "ip address add 192.168.8.2/24 dev wg0",
    `ip route add default via ${ROUTER_ADDRESS}`,
  );
  return new NetworkOf(host, "a router's client", client);
}

async function pidOfNew(host: Host, name: string, network: string): Promise<number> {
  const flags = ["--detach", "--name", name, "--network", network];
  await host.dockerOk(["run", ...flags, "busybox:latest", "sleep", "1000000"]);
  return Number(await host.engineOk(["inspect", "--format", "{{.State.Pid}}", name]));
}
