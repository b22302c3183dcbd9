/**
 * What other modules may import of the datapath. It loads all of it, so the keeper and short commands take what they need
 * from src/kernel and src/shared.
 */
export { REROUTING_AUDIT_MS, TaskAudit, type TaskAuditComponents } from "./audit/task-audit.ts";
export type { FlowTotals } from "./conntrack/flow-ledger.ts";
export type { Datapath } from "./datapath.ts";
export { encryptionOverhead, keyNamespacePath } from "./desired/encrypted-underlay.ts";
export { disableIPv6, SYSCTL_IP_FORWARD } from "./desired/host-facts.ts";
export {
  type HostPort,
  type LocalLink,
  type MeshView,
  type NodeNAT,
  type OverlayLink,
  overlayLinkKey,
} from "./desired/mesh-view.ts";
export {
  addressesAt,
  type InterfaceAddresses,
  missingAddressReason,
} from "./desired/publish-interfaces.ts";
export { TCP_TIMEOUTS_S } from "./desired/rules/balance.ts";
export type { AppliedKeys, OwnKeys } from "./encryption/encrypted-tunnels.ts";
export { sendersWithChangedPort } from "./encryption/shared-port.ts";
export type { EncryptionView } from "./encryption/wanted-keys.ts";
export { dropsWithoutEngine, forwardLacks } from "./firewalls/accept-rules.ts";
export { isClosedToAll } from "./firewalls/closed-input.ts";
export {
  closeForEngine,
  type Forwarding,
  readEngineRules,
  reopenForEngine,
} from "./firewalls/engine-firewall.ts";
export { FilterTables } from "./firewalls/filter-table.ts";
export { readFirewalld } from "./firewalls/firewalld.ts";
export { chainOf } from "./firewalls/host-firewalls.ts";
export { hostNetwork } from "./host/host-network.ts";
export { hostHasIPv6 } from "./host/ipv6-host.ts";
export { sourceTowards } from "./host/local-address.ts";
export { decodeNetwork, type LinkState } from "./host/read-network.ts";
export { UplinkMTU } from "./host/uplink-mtu.ts";
export { loadOffload } from "./offload/offload.ts";
export { openDatapath } from "./open-datapath.ts";
export type { Repair } from "./plan/drifts.ts";
export type { ConnectionState } from "./requests/connection-state.ts";
export { type Connection, connectionsOf } from "./requests/connections.ts";
export { closeAfterAnswers, followRequests } from "./requests/task-programs.ts";
export type { AnsweringTask } from "./tasks/answer-sides.ts";
export { type BoundPort, redirectToBound } from "./tasks/bound-ports.ts";
export { routeAnswers } from "./tasks/task-answers.ts";
export { hasNetAdmin, leaveUntracked, type PublishingTask } from "./tasks/task-conntrack.ts";
export { kernelTraffic } from "./trace/inspect.ts";
export type { KernelQueries } from "./trace/kernel-queries.ts";
export type { EndpointTraffic, PortTraffic } from "./trace/port-traffic.ts";
export { tryMesh } from "./trial/trial.ts";
