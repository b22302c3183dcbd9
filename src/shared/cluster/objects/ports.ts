/** A service's published ports. */
import {
  type Decoded,
  hidden,
  list,
  omittedWhenEmpty,
  oneOf,
  required,
  struct,
  text,
  uint32,
  unlessEmpty,
} from "./schema.ts";

export const PORT_PROTOCOLS = ["tcp", "udp", "sctp"] as const;
export type PortProtocol = (typeof PORT_PROTOCOLS)[number];
export type PublishMode = PortConfig["publishMode"];

export const portConfig = struct("swarm.PortConfig", {
  name: unlessEmpty("Name", text),
  protocol: required("Protocol", oneOf("swarm.PortConfigProtocol", PORT_PROTOCOLS), "tcp"),
  targetPort: omittedWhenEmpty("TargetPort", uint32, 0),
  /** Absent in a spec without a requested port. In `endpoint.ports` the allocator has set it. */
  publishedPort: unlessEmpty("PublishedPort", uint32),
  publishMode: required(
    "PublishMode",
    oneOf("swarm.PortConfigPublishMode", ["ingress", "host"]),
    "ingress",
  ),
  /**
   * Only in `endpoint.ports`: the service's number among those that publish this port at different addresses, from 1.
   * One of them may have none.
   */
  sharer: hidden<number>(),
});
export type PortConfig = Decoded<typeof portConfig>;

export const endpointSpec = struct("swarm.EndpointSpec", {
  mode: required(
    "Mode",
    oneOf("swarm.ResolutionMode", ["vip", "dnsrr"], (word) => `invalid resolution mode: "${word}"`),
    "vip",
  ),
  ports: omittedWhenEmpty("Ports", list(portConfig), []),
});
export type EndpointSpec = Decoded<typeof endpointSpec>;
