/** `weft volume move`: the command's own steps, with a model in place of rsync. */
import { messageOf } from "../../../../src/base/errors.ts";
import { errorOfStatus } from "../../../../src/base/net/http-status.ts";
import { type MoveInit, moveVolume } from "../../../../src/commands/volume-move/move-volume.ts";
import { Violation } from "../checks/check.ts";
import { copiedDataOf } from "../checks/moved-data.ts";
import { ledgerOf } from "../checks/rows.ts";
import { type Cluster, CommandError } from "../cluster.ts";
import type { SimNode } from "../node.ts";
import { chance, pick } from "../world/chance.ts";
import { currentProcess } from "../world/process.ts";
import { anyManager, type Operation } from "./operation.ts";
import { anyService } from "./services.ts";
import { kindOf } from "./specs.ts";

const COPY_MS = 2_000;
/** Each phase just after its beginning, and the moment before the last transaction. */
export const MOVE_STEPS = [
  "preparing",
  "copying",
  "stopping",
  "stopped",
  "copied",
  "moved",
] as const;
export type MoveStep = (typeof MOVE_STEPS)[number];

export const MOVE_VOLUME: Operation = {
  name: "move a volume",
  weight: 4,
  async run(cluster, random) {
    const volume = kindOf(anyService(cluster, random, ["files", "db"]));
    const fatal = chance(random, 0.3) ? pick(random, MOVE_STEPS) : undefined;
    await move(cluster, anyManager(cluster, random), {
      volume,
      onStep: async (step) => step === fatal,
    });
  },
};

interface MoveScript {
  readonly volume: string;
  readonly from?: SimNode;
  readonly to?: SimNode;
  /** The command dies if this resolves with true. Its rejection stands for a lost answer. */
  readonly onStep?: (step: MoveStep) => Promise<boolean>;
  /** Stands for rsync between two hosts. Returns the function that completes the copy. */
  readonly beginCopy?: (from: string, to: string) => () => void;
}

function checkedCopy(cluster: Cluster, volume: string): NonNullable<MoveScript["beginCopy"]> {
  return (from, to) => {
    const copies = [`${volume} on ${from}`, `${volume} on ${to}`] as const;
    const complete = copiedDataOf(cluster).beginCopy(...copies);
    return () => {
      complete();
      ledgerOf(cluster).copy(...copies);
    };
  };
}

/** Rejects with CommandError if the command fails or dies. */
export async function move(
  cluster: Cluster,
  manager: SimNode,
  { volume, from, to, onStep, beginCopy = checkedCopy(cluster, volume) }: MoveScript,
): Promise<void> {
  const { world } = cluster;
  const death = Promise.withResolvers<never>();
  const reached = new Set<MoveStep>();
  let end: Promise<never> | undefined;
  const reach = async (step: MoveStep | undefined) => {
    if (step === undefined || reached.has(step)) return;
    reached.add(step);
    if (!(await onStep?.(step))) return;
    end = new Promise(() => {});
    death.reject(new Error(`the command is killed at the step ${step}`));
    await end;
  };
  const call: MoveInit["client"]["call"] = async (method, path, init) => {
    const { query, body } = init ?? {};
    await end;
    const url = query?.["phase"] ? `${path}?phase=${query["phase"]}` : path;
    const answer = await cluster.api<{ message: string; Phase?: MoveStep }>(
      manager,
      method,
      url,
      body,
    );
    if (answer.status !== 200) throw errorOfStatus(answer.status, answer.body.message);
    await reach(answer.body.Phase);
    return answer.body;
  };
  const copierOf: MoveInit["copierOf"] = ({ From, To, Sender, Receiver }) => {
    const checkTasks = () => {
      const running = cluster.programs.map(({ config }) => config.taskID);
      if (![Sender, Receiver].every((id) => running.includes(id)))
        throw new Error("rsync has failed");
    };
    const copy = async () => {
      checkTasks();
      const complete = beginCopy(From, To);
      await world.sleep(COPY_MS);
      checkTasks();
      complete();
    };
    return {
      check: async () => 0,
      copyRunning: copy,
      copyStopped: () => copy().then(() => reach("copied")),
    };
  };
  const { clock } = currentProcess();
  const { signal } = new AbortController();
  const print = (line: string) => cluster.note(line);
  const request = {
    Volume: volume,
    From: from?.name,
    To: to?.name,
    Image: "quick:latest",
    Identity: "key",
  };
  cluster.note(`weft volume move ${volume} ${to?.name ?? ""}`);
  try {
    await Promise.race([
      death.promise,
      moveVolume(request, { client: { call }, clock, signal, copierOf, print, progress() {} }),
    ]);
  } catch (error) {
    const { cause } = error as Error;
    throw cause instanceof Violation ? cause : new CommandError(messageOf(error));
  }
}
