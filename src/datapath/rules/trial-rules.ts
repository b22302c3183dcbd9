/** The rules of a small mesh, to test whether a host accepts them. */
import type { MeshNode } from "../../mesh/mesh.ts";
import { desired } from "../desired.ts";
import type { HostFacts } from "../host/facts.ts";
import type { MeshView } from "../mesh-view.ts";
import { planTransaction } from "../nft/nft-plan.ts";
import { renderTransaction } from "../nft/transaction.ts";

const PORT = {
  protocol: "tcp",
  publishedPort: 80,
  targetPort: 80,
  allowedSources: ["10.0.0.0/8", "fd00::/8"],
  boundTo: ["10.0.0.0/8", "fd00::/8"],
} as const;

const VIEW: MeshView = {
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
      ports: [PORT],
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
  localLinks: [],
  overlayLinks: [],
  reservedPorts: new Set(["tcp/80"]),
};

/** Facts that add all optional rules. */
const FACTS: HostFacts = {
  uplinkMTU: 1500,
  narrowestMTU: 1500,
  links: new Set(),
  filtersPaths: true,
  forwarding: true,
  ipv6: true,
  advertised: [],
  isOurForwarding4: true,
  isOurForwarding6: true,
  innerBridges: [],
  filtersPaths6: true,
  dropsInput6: true,
  interfaces: new Map(),
  canCount: true,
  knowsSCTP: true,
  isOffloading: true,
  keepsUnanswered: true,
};

/** One transaction for an empty network namespace. */
export function trialRules(): string {
  return renderTransaction(planTransaction(new Map(), desired(VIEW, FACTS).ruleset));
}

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
