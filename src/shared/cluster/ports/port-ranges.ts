/** Sets of ports as ranges. Each list of ranges is sorted, and its ranges do not overlap. */
import { PORT_PROTOCOLS, type PortProtocol, type PortRange } from "../objects.ts";

export interface Port {
  readonly protocol: PortProtocol;
  readonly port: number;
}

/** Orders ports by protocol and number, TCP first. */
export function byProtocolAndPort(a: Port, b: Port): number {
  return PORT_PROTOCOLS.indexOf(a.protocol) - PORT_PROTOCOLS.indexOf(b.protocol) || a.port - b.port;
}

/** The ranges of these ports. The ports may come in any order, and more than once. */
export function rangesOf(ports: readonly Port[]): readonly PortRange[] {
  const ranges: { protocol: PortProtocol; first: number; last: number }[] = [];
  for (const { protocol, port } of ports.toSorted(byProtocolAndPort)) {
    const range = ranges.at(-1);
    if (range?.protocol === protocol && port <= range.last + 1) range.last = port;
    else ranges.push({ protocol, first: port, last: port });
  }
  return ranges;
}

/** The ports that are in both lists. */
export function commonRanges(
  a: readonly PortRange[],
  b: readonly PortRange[],
): readonly PortRange[] {
  return a.flatMap(({ protocol, first, last }) =>
    b
      .filter((other) => other.protocol === protocol && other.first <= last && first <= other.last)
      .map((other) => ({
        protocol,
        first: Math.max(first, other.first),
        last: Math.min(last, other.last),
      })),
  );
}

export function portCount(ranges: readonly PortRange[]): number {
  return ranges.reduce((count, { first, last }) => count + last - first + 1, 0);
}

/** The range as "80/tcp" or "10000-12000/udp". */
export function rangeText({ protocol, first, last }: PortRange): string {
  return `${first === last ? first : `${first}-${last}`}/${protocol}`;
}
