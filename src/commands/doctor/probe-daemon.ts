/**
 * Asks the local Weft daemon about its node. The daemon answers these calls itself, so they work while the
 * Docker Engine is stopped. Docker's version handshake (`/_ping`) needs the Engine and is left out.
 */

import { hostOf } from "../../base/net/host-port.ts";
import { withoutRpcWords } from "../../base/text/rpc-words.ts";
import type { OverlaySubnet } from "../../shared/cluster/networks/hidden-routes.ts";
import { decodeNetworks } from "../../shared/docker/engine-objects.ts";
import {
  decoder,
  flag,
  list,
  object,
  optionalNumber,
  optionalText,
  text,
} from "../../shared/docker/fields.ts";
import { decodeNodes } from "../../shared/docker/swarm-objects.ts";
import type { GossipFacts, MemberFacts, NodeFacts, SnapshotFacts } from "./facts.ts";

/** Resolves with the JSON answer to a GET request; rejects when the daemon does not answer or refuses. */
export type AskDaemon = (path: string) => Promise<unknown>;

const decodeMember = decoder(
  object({
    LocalNodeState: text,
    ControlAvailable: flag,
    Error: text,
    NodeAddr: text,
    ManagerWarnings: list(object({ Problem: text, Fix: text })),
    RemoteManagers: list(object({ Addr: optionalText })),
  }),
);
const decodeGossip = decoder(
  object({
    Fault: text,
    Ailments: list(object({ Kind: text, Addr: text })),
    Members: list(object({ Addr: text, State: text })),
  }),
);

export async function readMember(ask: AskDaemon): Promise<MemberFacts | undefined> {
  const answer = await answerOf(ask, "/weft/node");
  if (answer === undefined) return undefined;
  const swarm = decodeMember(answer);
  return {
    state: swarm.LocalNodeState || "inactive",
    isManager: swarm.ControlAvailable,
    error: withoutRpcWords(swarm.Error),
    warnings: swarm.ManagerWarnings.map(({ Problem, Fix }) => ({ problem: Problem, fix: Fix })),
    address: swarm.NodeAddr,
    managers: swarm.RemoteManagers.flatMap(({ Addr }) => Addr ?? []),
  };
}

/** Reads the subnets of the overlay networks, without the ingress network. Unlike the other calls, this one needs the Engine. */
export async function readOverlaySubnets(ask: AskDaemon): Promise<readonly OverlaySubnet[]> {
  return decodeNetworks(await answerOf(ask, "/networks"))
    .filter(({ Driver, Ingress }) => Driver === "overlay" && !Ingress)
    .flatMap(({ Name, IPAM }) =>
      IPAM.Config.flatMap(({ Subnet }) => (Subnet ? { network: Name, subnet: Subnet } : [])),
    );
}

/** Reads the state of the gossip. Undefined when the node has just left its cluster, or its daemon has no such call. */
export async function readGossip(ask: AskDaemon): Promise<GossipFacts | undefined> {
  const answer = await answerOf(ask, "/weft/gossip");
  if (answer === undefined) return undefined;
  const { Fault, Ailments, Members } = decodeGossip(answer);
  const hostsIn = (...states: readonly string[]) =>
    new Set(Members.filter(({ State }) => states.includes(State)).map(({ Addr }) => hostOf(Addr)));
  // A host that has joined again also has a dead member.
  const dead = hostsIn("dead").difference(hostsIn("alive", "suspect"));
  return {
    problem: Fault,
    peerProblems: [
      ...Ailments.map(({ Kind, Addr }) => ({ kind: Kind, host: Addr })),
      ...Array.from(dead, (host) => ({ kind: "dead", host })),
    ],
  };
}

/** Reads the cluster's nodes. Empty when this node is not a manager. */
export async function readNodes(ask: AskDaemon): Promise<readonly NodeFacts[]> {
  return decodeNodes(await answerOf(ask, "/nodes")).map(({ Description, Status, Spec }) => ({
    hostname: Description.Hostname,
    state: Status.State,
    message: Status.Message,
    isManager: Spec.Role === "manager",
  }));
}

const decodeSnapshots = decoder(
  object({
    Repository: optionalText,
    Volumes: optionalNumber,
    Last: object({ ID: optionalText, Problems: list(text) }),
  }),
);

/** Reads the state of the snapshots. Undefined if the daemon does not answer. */
export async function readSnapshots(
  ask: AskDaemon,
  hasRestic: boolean,
): Promise<SnapshotFacts | undefined> {
  const answer = await answerOf(ask, "/weft/snapshots/status");
  if (answer === undefined) return undefined;
  const { Repository, Volumes = 0, Last } = decodeSnapshots(answer);
  const last = Last.ID === undefined ? undefined : { problems: Last.Problems };
  return { isEnabled: Repository !== undefined, volumes: Volumes, last, hasRestic };
}

/** The daemon's answer. Undefined when the daemon does not answer, or has no such call. */
export async function answerOf(ask: AskDaemon, path: string): Promise<unknown> {
  return await ask(path).catch(() => undefined);
}
