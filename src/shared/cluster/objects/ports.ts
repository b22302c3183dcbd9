/** A service's published ports. */

export const PORT_PROTOCOLS = ["tcp", "udp", "sctp"] as const;
export type PortProtocol = (typeof PORT_PROTOCOLS)[number];
export type PublishMode = "ingress" | "host";

export interface PortConfig {
  readonly name?: string;
  readonly protocol: PortProtocol;
  readonly targetPort: number;
  /** Absent in a spec without a requested port. In `endpoint.ports` the allocator has set it. */
  readonly publishedPort?: number;
  readonly publishMode: PublishMode;
  /**
   * Only in `endpoint.ports`: the service's number among those that publish this port at different addresses, from 1.
   * One of them may have none.
   */
  readonly sharer?: number;
}

export interface EndpointSpec {
  readonly mode: "vip" | "dnsrr";
  readonly ports: readonly PortConfig[];
}
