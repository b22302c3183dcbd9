/** The steps of one move, and their output. */
import { messageOf, UnavailableError } from "../../base/errors.ts";
import { bytesText } from "../../base/text/byte-size.ts";
import type { VolumeMoveAnswer } from "../../daemon/api/weft/volumes/move-answer.ts";
import type { VolumeMoveRequest } from "../../daemon/api/weft/volumes/volume-moves.ts";
import { removalCommandOf } from "../../shared/cluster/volumes/local-volumes.ts";
import { type LeaseInit, MOVES_PATH, MoveLease } from "./move-lease.ts";

/** Copies the volumes of a move. Each copy resolves when its data is on the target's disk, and nothing writes there any more. */
export interface Copier {
  /** Refuses volumes that cannot move. Resolves with their size in bytes. */
  check(): Promise<number>;
  copyRunning(): Promise<void>;
  copyStopped(): Promise<void>;
}

export interface MoveInit extends LeaseInit {
  readonly copierOf: (move: VolumeMoveAnswer, signal: AbortSignal) => Copier;
  readonly print: (line: string) => void;
}

/** Moves the volumes, and prints each step. After a failure, the error says which node has the data. */
export async function moveVolume(body: VolumeMoveRequest, init: MoveInit): Promise<void> {
  const { client, print } = init;
  const move = (await client.call("POST", MOVES_PATH, { body })) as VolumeMoveAnswer;
  const { Volumes, From, To } = move;
  print(`Moving ${Volumes.join(", ")} from ${From} to ${To}.`);
  for (const path of move.BindMounts) print(`The bind mount ${path} is not copied.`);
  const lease = new MoveLease(move.ID, init);
  let isChecked = false;
  try {
    const copier = init.copierOf(await lease.completed("preparing"), lease.signal);
    const bytes = await copier.check();
    isChecked = true;
    await takeSteps(lease, copier, bytes, init);
  } catch (error) {
    const reason = messageOf(lease.signal.reason ?? error);
    const isMoved = await lease.end();
    const outcome = isChecked
      ? outcomeOf(move, isMoved)
      : `The data stays on ${From}. Nothing was copied to ${To}.`;
    throw new UnavailableError(`${reason}\n${outcome}`, { cause: error });
  }
  await lease.end();
  print(`The old copy stays on ${From}, and no task starts on it. To delete it, run:`);
  for (const volume of Volumes) print(`  ${removalCommandOf(volume, From)}`);
}

async function takeSteps(
  lease: MoveLease,
  copier: Copier,
  bytes: number,
  { clock, print }: MoveInit,
): Promise<void> {
  const since = (ms: number) => `${((clock.monotonic() - ms) / 1_000).toFixed(1)} s`;
  await lease.enter("copying");
  const begunMs = clock.monotonic();
  await copier.copyRunning();
  print(`Copied ${bytesText(bytes)} in ${since(begunMs)}.`);
  const stopped = (await lease.enter("stopping")).Tasks;
  const stoppedMs = clock.monotonic();
  if (stopped.length > 0) print(`Stopping ${stopped.join(", ")} for the last copy.`);
  await lease.enter("stopped");
  await copier.copyStopped();
  await lease.enter("moved");
  // Until the tasks have their containers, the receiver's keeps the new copy from a prune.
  const { Tasks, To } = await lease.completed("moved");
  const missing = stopped.filter((task) => !Tasks.includes(task));
  if (missing.length > 0) throw new UnavailableError(`${To} does not run ${missing.join(", ")}`);
  const pause =
    stopped.length === 0 ? "No task had to stop." : `The service was away for ${since(stoppedMs)}.`;
  print(`The data is on ${To}. ${pause}`);
}

function outcomeOf({ From, To, Volumes }: VolumeMoveAnswer, isMoved: boolean | undefined): string {
  if (isMoved === undefined)
    return "The move ends by itself. 'weft volume ls' then shows which copy is in use.";
  if (isMoved) return `The data has moved to ${To}. 'weft why' shows the state of its tasks.`;
  return [
    `The data stays on ${From}. Another attempt continues the partial copy on ${To}. To delete that, run:`,
    ...Volumes.map((volume) => `  ${removalCommandOf(volume, To)}`),
  ].join("\n");
}
