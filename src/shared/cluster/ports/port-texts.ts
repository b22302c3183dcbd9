/** Ports in messages. A service may have ten thousand, so they are named as ranges, and only the first ones. */
import { shortList } from "../../../base/text/short-list.ts";

export interface NamedPort {
  readonly protocol: string;
  readonly publishedPort: number;
}

/** Up to this many ports with the same reason have a text each. */
const SEPARATE_MAX = 3;

/** As "port 22/tcp", or "ports 53/tcp, 10000-20000/udp". */
export function portsText(ports: readonly NamedPort[]): string {
  const sorted = ports.toSorted(
    (a, b) => a.protocol.localeCompare(b.protocol) || a.publishedPort - b.publishedPort,
  );
  const ranges: { protocol: string; first: number; last: number }[] = [];
  for (const { protocol, publishedPort: port } of sorted) {
    const range = ranges.at(-1);
    if (range?.protocol === protocol && port <= range.last + 1) range.last = port;
    else ranges.push({ protocol, first: port, last: port });
  }
  const texts = ranges.map(
    ({ protocol, first, last }) => `${first === last ? first : `${first}-${last}`}/${protocol}`,
  );
  return `${ports.length === 1 ? "port" : "ports"} ${shortList(texts)}`;
}

/** The problems by their reasons. Many ports with one reason are named together. */
export function byReason(
  problems: readonly (NamedPort & { readonly reason: string })[],
): readonly { readonly ports: string; readonly reason: string }[] {
  return [...Map.groupBy(problems, ({ reason }) => reason)].flatMap(([reason, ports]) => {
    const groups = ports.length > SEPARATE_MAX ? [ports] : ports.map((port) => [port]);
    return groups.map((group) => ({ ports: portsText(group), reason }));
  });
}
