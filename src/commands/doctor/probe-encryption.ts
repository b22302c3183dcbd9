/** Reads the encrypted tunnels of this node from its daemon, and pings the other nodes through them. */

import type { RunTool } from "../../kernel/system/run.ts";
import { keyNamespacePath } from "../../node/datapath/index.ts";
import { decoder, list, object, optionalNumber, text } from "../../shared/docker/fields.ts";
import type { EncryptionFacts, HostFacts } from "./facts.ts";
import { answersPing, probeEach } from "./ping.ts";
import { type AskDaemon, answerOf } from "./probe-daemon.ts";

const decodeEncryption = decoder(
  object({
    Generation: optionalNumber,
    Problem: text,
    Peers: list(object({ State: text, Addr: text })),
  }),
);

/** Undefined in a cluster without encrypted networks. */
export async function probeEncryption(
  ask: AskDaemon,
  run: RunTool,
  canPing: boolean,
): Promise<EncryptionFacts | undefined> {
  const answer = await answerOf(ask, "/weft/encryption");
  const { Generation = 0, Problem, Peers } = decodeEncryption(answer);
  if (Generation === 0) return undefined;
  const inState = (wanted: string) =>
    Peers.filter(({ State }) => State === wanted).map(({ Addr }) => Addr);
  // A node that answered once may be behind a firewall today.
  const lost = await probeEach(canPing ? inState("encrypted") : [], async (address) =>
    (await answersPing(run, address, { namespace: keyNamespacePath() })) ? [] : [address],
  );
  return {
    problem: Problem,
    silent: [...inState("waiting"), ...lost.flat()],
    keyless: inState("no key"),
  };
}

const decodeSetting = decoder(object({ Setting: object({ Warning: text, Steps: text }) }));

/** Undefined unless the answering manager has unencrypted networks between public addresses. */
export async function readExposure(ask: AskDaemon): Promise<HostFacts["exposure"]> {
  const { Warning, Steps } = decodeSetting(await answerOf(ask, "/weft/encryption")).Setting;
  return Warning === "" ? undefined : { problem: Warning, fix: Steps };
}
