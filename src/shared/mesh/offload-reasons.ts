/** The reasons for which a packet leaves the programs of flow offload. */

/** The meaning of each reason, in the order of `enum reason` in node/datapath/offload/reasons.h. */
export const REASONS = {
  forwarded: "forwarded past the rules",
  wrapped: "forwarded by the rules, and sent past the VXLAN device",
  repeated: "repeated for a client that waited for a task",
  tunnel_device: "left to the VXLAN device",
  mark_rule: "the host has a routing rule by packet mark",
  ipsec: "the host has IPsec policies",
  protocol: "neither TCP nor UDP, tagged for a VLAN, or not addressed to this host",
  header: "a fragment, IP options, an expired TTL, or incomplete headers",
  other_port: "no task has answered from this port",
  unknown_flow: "conntrack does not know the flow",
  other_flow: "the flow does not lead to a published port",
  helper: "the flow has a conntrack helper",
  conntrack_mark: "the flow has a mark in conntrack",
  handshake: "the flow is not established yet",
  closing: "an end has closed the connection",
  unacknowledged: "conntrack has seen data and waits for the reply",
  udp_timeout: "conntrack has to renew the timeout of a UDP flow",
  no_route: "the host does not forward the packet, or receives it itself",
  no_neighbour: "the next hop's MAC address is not known yet",
  mtu: "longer than the next link's MTU",
  other_link: "the client is behind a bridge or a VPN, or in the mesh",
  unknown_address: "the overlay network has no entry for the sender or the destination",
  failed: "a function of the kernel failed, and the host got the packet",
  dropped: "a function of the kernel failed, and the packet was dropped",
} as const;
