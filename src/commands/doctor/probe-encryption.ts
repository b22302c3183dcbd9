/** Reads the encrypted tunnels of this node from its daemon, and pings the other nodes through them. */

import { listOf, recordOf, stringOf } from "../../base/data/decode.ts";
import type { RunTool } from "../../kernel/system/run.ts";
import { keyNamespacePath } from "../../node/datapath/index.ts";
import type { EncryptionFacts } from "./facts.ts";
import { answersPing, probeEach } from "./ping.ts";
import { type AskDaemon, answerOf } from "./probe-daemon.ts";

/** Undefined in a cluster without encrypted networks. */
export async function probeEncryption(
  ask: AskDaemon,
  run: RunTool,
  canPing: boolean,
): Promise<EncryptionFacts | undefined> {
  const { Generation, Problem, Peers } = recordOf(await answerOf(ask, "/weft/encryption"));
  if (typeof Generation !== "number" || Generation === 0) return undefined;
  const peers = listOf(Peers).map((peer) => {
    const { State, Addr } = recordOf(peer);
    return { state: stringOf(State), address: stringOf(Addr) ?? "" };
  });
  const inState = (wanted: string) =>
    peers.flatMap(({ state, address }) => (state === wanted ? [address] : []));
  // A node that answered once may be behind a firewall today.
  const lost = await probeEach(canPing ? inState("encrypted") : [], async (address) =>
    (await answersPing(run, address, { namespace: keyNamespacePath() })) ? [] : [address],
  );
  return { problem: stringOf(Problem) ?? "", silent: [...inState("waiting"), ...lost.flat()] };
}
