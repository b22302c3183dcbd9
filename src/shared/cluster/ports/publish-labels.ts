/**
 * Service labels that limit the clients and the host addresses of published ports. Docker's CLI and stack files have no
 * other field for this.
 *
 *     weft.publish.allow=192.168.99.0/24,10.1.2.3      clients of all ports
 *     weft.publish.allow.8080=10.0.0.0/8               clients of this port, instead
 *     weft.publish.allow=192.168.99.0/24,fd00:1::/64   IPv6 clients need networks of their own
 *     weft.publish.address.8080=192.168.99.0/24        host addresses in this network only
 *     weft.publish.address.8080=eth1,10.0.0.0/8        the addresses of interface eth1, and those in a network
 *     weft.publish.address.8080=0.0.0.0/0              all addresses, instead of a node's default
 */

import { defined } from "../../../base/data/defined.ts";
import { LABELS, portLabelAt } from "../labels/label-table.ts";
import type { Labels, PortConfig } from "../objects.ts";

/** A Compose file's 0.0.0.0, which has no IPv6 address. In the label, 0.0.0.0 and 0.0.0.0/0 include IPv6. */
export const IPV4_HALVES: readonly string[] = ["0.0.0.0/1", "128.0.0.0/1"];

/** The limits of a published port. Networks do not overlap, and IPv4 comes first. A single address stands for itself. */
export interface PublishAccess {
  /** Networks of clients that may connect. All when absent. Processes of the host itself may always connect. */
  readonly allowedSources?: readonly string[];
  /**
   * Networks of host addresses at which the port is answered, then names of interfaces. The node's default when absent,
   * and all addresses without one.
   */
  readonly boundTo?: readonly string[];
}

/** Warnings about valid labels. A label for a port that is not published has no effect, and may be a mistake. */
export function publishLabelWarnings(
  labels: Labels,
  ports: readonly Pick<PortConfig, "publishedPort">[],
): readonly string[] {
  const published = new Set(ports.map(({ publishedPort }) => publishedPort));
  // The user may know which number the managers will choose.
  if (published.has(undefined)) return [];
  return Object.keys(labels).flatMap((key) => {
    const port = portLabelAt(key)?.port;
    return port === undefined || published.has(port)
      ? []
      : [`label ${key} limits nothing: the service does not publish port ${port}`];
  });
}

export function publishAccess(labels: Labels, publishedPort: number): PublishAccess {
  return defined({
    allowedSources: LABELS.publishAllow.of(labels, publishedPort),
    boundTo: LABELS.publishAddress.of(labels, publishedPort),
  });
}
