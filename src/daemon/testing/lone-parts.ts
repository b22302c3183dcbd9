/** The callbacks of a part that a test runs without the rest of its node. */
import type { Duplex } from "node:stream";
import type { AgentSessionInit } from "../../node/agent/session/agent-session.ts";
import type { NodeInit } from "../life/running-node.ts";
import type { ManagerInit } from "../manager/manager-role.ts";

const refuse = (connection: Duplex) => void connection.destroy();

export const WITHOUT_API = {
  onApiConnection: refuse,
  serveTask: refuse,
  serveFiles: refuse,
} satisfies Partial<NodeInit>;

export const LONE_MANAGER = {
  onApiConnection: refuse,
  failedMembers: () => [],
  goneTasks: () => [],
  isAliveInGossip: () => false,
  hasSession: () => false,
  backUpState: async () => {},
  onStale: () => {},
  onLostEntries: () => {},
} satisfies Partial<ManagerInit>;

export const LONE_SESSION = {
  advertiseAddr: () => "",
  addressProblem: () => "",
  undecryptableHosts: () => [],
  reconnectSpreadMs: () => 0,
  onManagers: () => {},
  onConnected: () => {},
  onTrust: () => {},
  onNetworks: () => {},
  onGossipKeys: () => {},
} satisfies Partial<AgentSessionInit>;
