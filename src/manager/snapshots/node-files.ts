/** The leader's end of the requests for a node's files. */
import type { Duplex } from "node:stream";
import { type Clock, delay } from "../../base/clock.ts";
import { ConflictError, isTemporary } from "../../base/errors.ts";
import { SNAPSHOTS } from "../../shared/cluster/nodes/node-features.ts";
import { isExpectedBack } from "../../shared/cluster/nodes/node-state.ts";
import type { Node, VolumePlace } from "../../shared/cluster/objects.ts";
import {
  type FilesRequest,
  filesAnswer,
  lineOf,
  PartReader,
} from "../../shared/protocol/volume-files.ts";
import type { Store } from "../store/store.ts";
import type { Repository } from "./repository.ts";

/** The pauses between attempts. They outlast the restart of a daemon or a task. The last failure then counts. */
const RETRY_MS = [2_000, 4_000, 8_000, 16_000];

/** The means of one snapshot or restore. */
export interface Job {
  readonly store: Store;
  readonly clock: Clock;
  readonly repository: Repository;
  readonly reachFiles: (nodeID: string) => Duplex;
  readonly signal: AbortSignal;
}

export interface FilesExchange extends Disposable {
  readonly connection: Duplex;
  readonly reader: PartReader;
}

/** Why the node cannot answer. Undefined if it can, or may in a moment. */
export function obstacleOf(node: Node | undefined, name: string): string | undefined {
  if (node === undefined) return `${name} was removed`;
  if (node.status.state !== "ready" && !isExpectedBack(node))
    return `the state of ${name} is ${node.status.state}`;
  return node.description?.features?.includes(SNAPSHOTS)
    ? undefined
    : `${name} needs Weft 0.10.0 or later`;
}

export function askNode(
  { store, reachFiles, signal }: Omit<Job, "repository">,
  { nodeID, name }: VolumePlace,
  request: FilesRequest,
): FilesExchange {
  signal.throwIfAborted();
  const obstacle = obstacleOf(store.view().get("node", nodeID), name);
  if (obstacle !== undefined) throw new ConflictError(obstacle);
  const connection = reachFiles(nodeID);
  const cut = () => connection.destroy(signal.reason as Error);
  signal.addEventListener("abort", cut);
  connection.write(lineOf(request));
  return {
    connection,
    reader: new PartReader(connection.iterator({ destroyOnReturn: false })),
    [Symbol.dispose]() {
      signal.removeEventListener("abort", cut);
      connection.destroy();
    },
  };
}

/** The bytes of each volume's archive. 0 if the volume is empty. */
export async function measure(
  job: Omit<Job, "repository">,
  place: VolumePlace,
  volumes: readonly string[],
): Promise<readonly number[]> {
  using exchange = askNode(job, place, { kind: "measure", volumes });
  const { sizes } = await exchange.reader.line(filesAnswer);
  return volumes.map((_, index) => sizes[index] ?? 0);
}

/** Repeats the work after a temporary failure. */
export async function patiently<T>(
  { clock, signal }: Pick<Job, "clock" | "signal">,
  work: () => Promise<T>,
): Promise<T> {
  for (const pauseMs of RETRY_MS) {
    try {
      return await work();
    } catch (error) {
      if (!isTemporary(error)) throw error;
    }
    await delay(clock, "snapshot", pauseMs, signal);
  }
  return await work();
}
