/** A small cluster that uses every kind of link, route and rule. trial.ts applies it. */

import { TASK_LINK_PREFIX } from "../../../shared/mesh/kernel-names.ts";
import type { MeshNode, OverlayNetwork } from "../../../shared/mesh/mesh.ts";
import type { HostFacts } from "../desired/host-facts.ts";
import type { MeshView } from "../desired/mesh-view.ts";
import { REPLY_RULE_PRIORITY } from "../desired/reply-routes.ts";
import type { OverlayHost, OverlayOnHost } from "../overlay/desired-links.ts";
import type { VirtualIP } from "../overlay/virtual-ips.ts";

/** The link of the local task. */
export const TRIAL_LINK = `${TASK_LINK_PREFIX}trial`;

const PORT = {
  protocol: "tcp",
  publishedPort: 80,
  targetPort: 80,
  allowedSources: ["10.0.0.0/8", "fd00::/64"],
  boundTo: ["10.0.0.0/8", "fd00::/64"],
} as const;

export const TRIAL_VIEW: MeshView = {
  revision: 1,
  self: node(1),
  peers: [node(2)],
  subnet: "10.255.0.0/16",
  subnet6: "fd00:255::/64",
  vni: 4096,
  dataPathPort: 4789,
  services: [
    {
      serviceID: "trial",
      serviceName: "trial",
      ports: [PORT, { ...PORT, protocol: "udp" }],
      endpoints: [
        {
          taskID: "trial",
          address: "10.255.0.9",
          nodeIndex: 2,
          state: "live",
          ipv6Ports: ["tcp/80"],
        },
      ],
    },
  ],
  networks: [],
  hostPorts: [],
  localLinks: [{ address: "10.255.0.8", link: TRIAL_LINK }],
  overlayLinks: [],
  reservedPorts: new Set(["tcp/80", "udp/80"]),
};

/** Facts that add all optional rules, and no optional settings. */
export const TRIAL_FACTS: HostFacts = {
  uplinkMTU: 1500,
  narrowestMTU: 1500,
  links: new Set([TRIAL_LINK]),
  filtersPaths: true,
  forwarding: true,
  ipv6: true,
  advertised: [],
  isOurForwarding4: true,
  isOurForwarding6: true,
  innerBridges: [],
  mayJump: true,
  replyPriority: REPLY_RULE_PRIORITY,
  proxyUID: 0,
  filtersPaths6: true,
  dropsInput6: true,
  interfaces: new Map(),
  canCount: false,
  knowsSCTP: false,
  isOffloading: false,
  keepsUnanswered: true,
};

export const TRIAL_OVERLAY_HOST: OverlayHost = {
  selfIndex: 1,
  tunnelAddress: node(1).underlayAddress,
  dataPathPort: TRIAL_VIEW.dataPathPort,
  ipv6: false,
  peers: new Map([[2, node(2).underlayAddress]]),
};

const NETWORK: OverlayNetwork = {
  kind: "overlay",
  networkID: "trial",
  name: "trial",
  vni: 4097,
  subnets: ["10.0.1.0/24"],
  internal: false,
  services: [],
  containers: [],
};

export const TRIAL_NETWORKS: readonly OverlayOnHost[] = [
  { vni: NETWORK.vni, network: NETWORK, links: [] },
];

export const TRIAL_VIRTUAL_IPS: readonly VirtualIP[] = [
  { address: "10.0.1.2", live: ["10.0.1.3", "10.0.1.4"], draining: [] },
];

function node(index: number): MeshNode {
  const underlayAddress = `192.0.2.${index}`;
  return {
    nodeID: `n${index}`,
    index,
    underlayAddress,
    overlayAddress: `10.255.0.${index + 1}`,
    addresses: [underlayAddress],
  };
}
