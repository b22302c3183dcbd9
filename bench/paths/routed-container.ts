/** A container without an orchestrator, for baselines. Its host routes to it without a bridge, as Weft does. */
import type { Host } from "../../src/lab/host.ts";
import type { Place } from "../../src/lab/place.ts";

/** The host's end of the container's link. */
export const CONTAINER_LINK = "bv0";
const CONTAINER = "bench-task";
const GATEWAY = "169.254.1.1";

/** `words`: the end of `docker run`, with the image. A host has one such container. */
export async function routedContainer(
  host: Host,
  addresses: readonly string[],
  words: readonly string[],
): Promise<Place> {
  await host.engineOk(["run", "--detach", "--network", "none", "--name", CONTAINER, ...words]);
  const pid = await host.engineOk(["inspect", "--format", "{{.State.Pid}}", CONTAINER]);
  const container = await host.container(CONTAINER);
  await ip(host, [
    `link add ${CONTAINER_LINK} type veth peer name eth0 netns ${pid.trim()}`,
    `address add ${GATEWAY}/32 dev ${CONTAINER_LINK}`,
    `link set ${CONTAINER_LINK} up`,
    ...addresses.map((address) => `route add ${address} dev ${CONTAINER_LINK}`),
  ]);
  await ip(container, [
    ...addresses.map((address) => `address add ${address}/32 dev eth0`),
    "link set eth0 up",
    `route add ${GATEWAY} dev eth0`,
    `route add default via ${GATEWAY} dev eth0`,
  ]);
  await acceptForwarded(host, CONTAINER_LINK);
  return container;
}

/** The Engine's firewall drops forwarded packets of unknown links. */
export async function acceptForwarded(host: Host, link: string): Promise<void> {
  for (const direction of ["-i", "-o"]) {
    await host.execOk(["iptables", "-w", "-I", "DOCKER-USER", direction, link, "-j", "ACCEPT"]);
  }
}

export async function ip(place: Place, lines: readonly string[]): Promise<void> {
  const { code, stderr } = await place.exec(["ip", "-batch", "-"], { stdin: lines.join("\n") });
  if (code !== 0) throw new Error(`ip on ${place.name}: ${stderr}`);
}
