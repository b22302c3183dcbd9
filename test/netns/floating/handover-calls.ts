/** Handovers in a test's daemon. Unix sockets stand for the gossip's port, and the test does the work of `hold`. */
import { execFileSync } from "node:child_process";
import { connect, createServer, type Socket } from "node:net";
import { buffer } from "node:stream/consumers";
import { type Clock, systemClock } from "../../../src/base/clock.ts";
import type { Nft } from "../../../src/kernel/nft/nft.ts";
import { runTool } from "../../../src/kernel/system/run.ts";
import { PATIENCE } from "../../../src/lab/patience.ts";
import type { FlowPeers, Takeover } from "../../../src/node/floating/flows/handover.ts";
import { HostHandover } from "../../../src/node/floating/flows/host-handover.ts";
import { decodeRequest } from "../../../src/node/floating/flows/messages.ts";
import type { TablesComponents } from "../../../src/node/floating/flows/tables.ts";
import type { Mesh } from "../../../src/shared/mesh/mesh.ts";

/** TCP repeats a request when a cut is over. A `late` one arrives after the release, and a `rivalled` one while both nodes hold the address. With `unlisted`, only `list` is lost. */
export type CutRequests = "lost" | "late" | "rivalled" | "unlisted";

export type HandoverCall =
  | { readonly step: "mesh"; readonly nodeID: string; readonly mesh: Mesh }
  /** Answers when the handover calls `hold`. The requests do not use the LAN, so only `requests` disturbs them. */
  | {
      readonly step: "take";
      readonly move: Pick<Takeover, "address" | "from" | "isPlanned"> & {
        readonly isVacant?: true;
      };
      readonly requests?: CutRequests;
      /** The namespace of a host that also takes the address. It has claimed it when its interface has it. */
      readonly rival?: string;
    }
  /** Ends that call, and answers when the handover has ended. It does not wait for late requests. */
  | { readonly step: "held"; readonly failure?: string }
  | {
      readonly step: "release";
      readonly address: string;
      readonly cidr: string;
      readonly holder: number | undefined;
      /** The new holder stays silent, so the release ends at the product's time limits. */
      readonly isUnanswered: boolean;
    }
  | { readonly step: "delay-resets"; readonly address: string }
  | { readonly step: "reset" };

/**
 * An old holder waits some seconds for a handover's next step, and then flows break. Tests work between these steps, at the
 * speed of the machine. So each wait lasts this much longer. old-holder.test.ts tests the limit itself.
 */
const GRACE_MS = 60_000;
let graceMs = GRACE_MS;

const PATIENT_CLOCK: Clock = {
  ...systemClock,
  timer: (name, delayMs, callback) =>
    systemClock.timer(name, name === "within" ? (delayMs + graceMs) * PATIENCE : delayMs, callback),
};

let handover: HostHandover | undefined;
let mesh: Mesh | undefined;
let held = Promise.withResolvers<void>();
let requests: CutRequests | undefined;
let released = Promise.withResolvers<void>();
let taking = Promise.resolve();

/** `directory`: for the sockets of all hosts. */
export async function perform(
  call: HandoverCall,
  components: Omit<TablesComponents, "clock">,
  directory: string,
): Promise<void> {
  switch (call.step) {
    case "mesh":
      mesh = call.mesh;
      handover ??= new HostHandover(
        { ...components, nft: withPatientGuard(components.nft), clock: PATIENT_CLOCK },
        peersOf(call.nodeID, `${directory}/node-`),
      );
      return;
    case "take":
      requests = call.requests;
      released = Promise.withResolvers();
      return await new Promise((resolve, reject) => {
        held = Promise.withResolvers();
        const hold = () => {
          resolve();
          return held.promise;
        };
        const hasRival = async () => requests === "rivalled";
        const assertUnclaimed = () => assertLacks(call.rival, call.move.address);
        taking = Promise.resolve(
          handover?.takeOver({ isVacant: false, ...call.move, hasRival, assertUnclaimed }, hold),
        );
        taking.catch(reject);
      });
    case "held":
      if (call.failure === undefined) held.resolve();
      else held.reject(new Error(call.failure));
      return requests === "late" ? undefined : await taking;
    case "release":
      if (call.isUnanswered) graceMs = 0;
      await handover?.release(
        call.address,
        async () => {
          await runTool("ip", ["address", "delete", call.cidr, "dev", "eth0"]);
        },
        call.holder,
      );
      graceMs = GRACE_MS;
      released.resolve();
      return requests === "late" ? await taking : undefined;
    case "delay-resets":
      return await handover?.delayResets(call.address);
    case "reset":
      return await handover?.reset();
  }
}

function assertLacks(namespace: string | undefined, address: string): void {
  if (namespace === undefined) return;
  const shown = execFileSync("ip", ["-n", namespace, "address", "show", "to", address]);
  if (shown.length > 0) throw new Error("another node has taken the address");
}

/** In an emulator a handover takes longer than UDP flows wait for it. So that wait grows like the lab's other limits. */
function withPatientGuard(nft: Nft): Nft {
  const longer = (seconds: string) => `${Number(seconds) * PATIENCE}`;
  return {
    run: (transaction) => nft.run(transaction.replace(/(?<=udp timeout )\d+/, longer)),
    list: (what) => nft.list(what),
  };
}

function peersOf(nodeID: string, sockets: string): FlowPeers {
  return {
    nodeID,
    mesh: () => mesh,
    async request(to, payload) {
      if (requests === "lost") throw new Error("cut off");
      if (requests === "unlisted" && (await decodeRequest(payload)).kind === "list")
        throw new Error("no answer");
      if (requests === "late") await released.promise;
      return await buffer(connect({ path: sockets + to, allowHalfOpen: true }).end(payload));
    },
    serve(answer) {
      const serve = async (socket: Socket) =>
        socket.end(await answer(await buffer(socket.iterator({ destroyOnReturn: false }))));
      // The daemon of a killed test has to end with its stdin.
      createServer(
        { allowHalfOpen: true },
        (socket) => void serve(socket).catch(() => socket.destroy()),
      )
        .listen(sockets + nodeID)
        .unref();
    },
  };
}
