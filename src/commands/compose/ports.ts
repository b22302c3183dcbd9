/** A service's ports. A host address becomes the label `weft.publish.address`. No port is open wider than in the file. */
import { isIP } from "node:net";
import type { Json } from "../../base/data/decode.ts";
import { EVERY_ADDRESS } from "../../shared/cluster/labels/address-values.ts";
import { LABELS } from "../../shared/cluster/labels/label-table.ts";
import type { Labels } from "../../shared/cluster/objects.ts";
import { IPV4_HALVES } from "../../shared/cluster/ports/publish-labels.ts";
import { compact, type Section } from "./section.ts";

const LABEL = LABELS.publishAddress.name;
const SHARED = "Its addresses would apply to another port too. Give each its own published number";

interface Port {
  readonly target: number | undefined;
  /** The published port. Undefined if the cluster chooses it. */
  readonly published: number | undefined;
  readonly protocol: string;
  readonly mode: string;
  /** The host's addresses of the port. Entries that differ only in their address are one port. */
  readonly addresses: Set<string>;
  readonly from: Section;
}

export interface PortsInit {
  /** The address of ports that name none. */
  readonly defaultAddress: string | undefined;
  /** The mesh's ports that earlier services have, as `80/tcp`. This service's are added. */
  readonly taken: Set<string>;
}

export function portsOf(
  service: Section,
  { defaultAddress, taken }: PortsInit,
): { readonly ports: readonly Json[]; readonly labels: Labels } {
  const wanted = readPorts(service, defaultAddress);
  const hasOpenPort = wanted.some(isOpen);
  const possible = wanted.filter((port) => {
    // The label without a number would limit the open ports too.
    if (port.published !== undefined || isOpen(port) || !hasOpenPort) return true;
    port.from.leaveOut(`The port is not published. ${SHARED}`);
    return false;
  });
  const ports: Json[] = [];
  const labels: Record<string, string> = {};
  for (const [label, group] of Map.groupBy(possible, labelOf)) {
    // One label limits all protocols of a number.
    const narrowest = group.reduce((a, b) => (covers(a, b) ? b : a));
    for (const port of group) {
      if (!isPublishable(port, narrowest, taken)) continue;
      const { target, published, protocol, mode } = port;
      ports.push(compact({ target, published, protocol, mode }));
      if (!isOpen(narrowest)) labels[label] = addressesOf(narrowest);
    }
  }
  return { ports, labels };
}

function readPorts(service: Section, defaultAddress: string | undefined): readonly Port[] {
  const ports = new Map<string, Port>();
  for (const from of service.list("ports")) {
    const address = from.text("host_ip") || defaultAddress;
    if (address !== undefined && (isIP(address) === 0 || /%|^::.*\./.test(address))) {
      from.leaveOut("The port is not published. Write its address as plain IPv4 or IPv6");
      continue;
    }
    from.skip("name");
    const values = {
      target: from.number("target"),
      published: publishedOf(from),
      protocol: from.text("protocol") ?? "tcp",
      mode: from.text("mode") ?? "ingress",
    };
    const key = JSON.stringify(values);
    const port = ports.get(key) ?? { ...values, addresses: new Set(), from };
    port.addresses.add(address ?? EVERY_ADDRESS);
    ports.set(key, port);
  }
  return [...ports.values()];
}

/** The published port of an entry. Compose takes any free port of a range that has one target. */
function publishedOf(port: Section): number | undefined {
  const [first, last] = port.text("published")?.split("-") ?? [];
  if (last !== undefined) port.noteWhole(`All tasks share port ${first}, the range's first`);
  return Number(first) || undefined;
}

/** Whether the stack can publish the port. It lists the port if it is left out, or has fewer addresses than in the file. */
function isPublishable(port: Port, narrowest: Port, taken: Set<string>): boolean {
  const { published, protocol, mode, from } = port;
  if (!covers(port, narrowest)) {
    from.leaveOut(`The port is not published. ${SHARED}`);
    return false;
  }
  if (published !== undefined && mode === "ingress") {
    const name = `${published}/${protocol}`;
    if (taken.has(name)) {
      from.leaveOut(
        `The port is not published. Another entry has ${name}: choose another number, or add it with its own ${LABEL}`,
      );
      return false;
    }
    taken.add(name);
  }
  if (!covers(narrowest, port)) {
    from.loseWhole(`The port is open only at ${[...narrowest.addresses].join()}. ${SHARED}`);
  }
  return true;
}

function labelOf({ published }: Port): string {
  return published === undefined ? LABEL : `${LABEL}.${published}`;
}

function isOpen({ addresses }: Port): boolean {
  return addresses.has(EVERY_ADDRESS);
}

function covers(wide: Port, narrow: Port): boolean {
  return isOpen(wide) || narrow.addresses.isSubsetOf(wide.addresses);
}

function addressesOf({ addresses }: Port): string {
  return [...addresses].map((one) => (one === "0.0.0.0" ? IPV4_HALVES.join() : one)).join();
}
