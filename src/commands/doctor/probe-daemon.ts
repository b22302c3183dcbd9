/**
 * Asks the local Weft daemon about its node. The daemon answers these calls itself, so they work while the
 * Docker Engine is stopped. Docker's version handshake (`/_ping`) needs the Engine and is left out.
 */
import { listOf, recordOf, stringOf } from "../../base/data/decode.ts";
import type { GossipFacts, MemberFacts, NodeFacts } from "./facts.ts";

/** Resolves with the JSON answer to a GET request; rejects when the daemon does not answer or refuses. */
export type AskDaemon = (path: string) => Promise<unknown>;

export async function readMember(ask: AskDaemon): Promise<MemberFacts | undefined> {
  const answer = await answerOf(ask, "/weft/node");
  if (answer === undefined) return undefined;
  const swarm = recordOf(answer);
  return {
    state: stringOf(swarm["LocalNodeState"]) ?? "inactive",
    isManager: swarm["ControlAvailable"] === true,
    error: stringOf(swarm["Error"]) ?? "",
    warnings: listOf(swarm["ManagerWarnings"]).map((each) => {
      const { Problem, Fix } = recordOf(each);
      return { problem: stringOf(Problem) ?? "", fix: stringOf(Fix) ?? "" };
    }),
    address: stringOf(swarm["NodeAddr"]) ?? "",
    managers: listOf(swarm["RemoteManagers"]).flatMap(
      (manager) => stringOf(recordOf(manager)["Addr"]) ?? [],
    ),
  };
}

/** Undefined when the node has just left its cluster, or its daemon has no such call. */
export async function readGossip(ask: AskDaemon): Promise<GossipFacts | undefined> {
  const answer = await answerOf(ask, "/weft/gossip");
  if (answer === undefined) return undefined;
  const { Fault, Ailments } = recordOf(answer);
  return {
    fault: stringOf(Fault) ?? "",
    peerProblems: listOf(Ailments).map((each) => {
      const { Kind, Addr } = recordOf(each);
      return { kind: stringOf(Kind) ?? "", host: stringOf(Addr) ?? "" };
    }),
  };
}

/** Empty when this node is not a manager. */
export async function readNodes(ask: AskDaemon): Promise<readonly NodeFacts[]> {
  return listOf(await answerOf(ask, "/nodes")).map((node) => {
    const { Description, Status, Spec } = recordOf(node);
    const { State, Message } = recordOf(Status);
    return {
      hostname: stringOf(recordOf(Description)["Hostname"]) ?? "",
      state: stringOf(State) ?? "",
      message: stringOf(Message) ?? "",
      isManager: stringOf(recordOf(Spec)["Role"]) === "manager",
    };
  });
}

/** Undefined when the daemon does not answer, or has no such call. */
export async function answerOf(ask: AskDaemon, path: string): Promise<unknown> {
  return await ask(path).catch(() => undefined);
}
