/**
 * Plays sequences of events on a database with the policy `stay`. If it runs afterwards, it has all rows. If it waits, the
 * sequence is played again for each printed exit, and the database has to run on the promised copy.
 */
import assert from "node:assert/strict";
import { messageOf } from "../../../src/base/errors.ts";
import { diagnoser } from "../../../src/manager/causes/diagnosis.ts";
import { replayLine } from "../../runs/replay-line.ts";
import {
  type Exit,
  exitsIn,
  keepsPromise,
  type Outcome,
  type Promised,
} from "../../support/printed-exits.ts";
import { Disasters } from "./disasters.ts";
import { EVENTS, type EventName } from "./events.ts";
import { ExploredCluster } from "./explored-cluster.ts";
import { isRefusal } from "./refusal.ts";
import { SHAPES } from "./shapes.ts";

/** Longer than the failover time and a task's start. */
const PAUSE_SECONDS = 45;

/** The obstacles behind the first one. Each event of a triple can add one. */
const OBSTACLES_MAX = 2;

/** A database, and the rows that it has committed. */
class Database {
  readonly cluster: ExploredCluster;
  readonly disasters: Disasters;
  /** The name of the host on which it has run last. */
  home = "";
  /** The copy on which its latest task has started. */
  outcome: Outcome | undefined;
  readonly #rows: number[] = [];
  #taskID = "";

  constructor(cluster: ExploredCluster) {
    this.cluster = cluster;
    this.disasters = new Disasters(cluster);
    cluster.onSecond = () => this.#commit();
    this.#commit();
  }

  #commit(): void {
    const { hosts, store, second } = this.cluster;
    const [task] = this.cluster.serving();
    const rows = hosts.volumes.get(task?.nodeID ?? "");
    if (task === undefined || rows === undefined) return;
    this.home = store.view().get("node", task.nodeID ?? "")?.description?.hostname ?? "";
    if (task.id !== this.#taskID)
      this.outcome = {
        node: this.home,
        hasAllRows: this.#rows.every((row) => rows.has(row)),
        isEmpty: rows.size === 0,
      };
    this.#taskID = task.id;
    this.#rows.push(second);
    rows.add(second);
  }

  get causes() {
    const { store, clock } = this.cluster;
    return diagnoser(store.view(), clock.now())(this.cluster.service()).causes;
  }
}

type Event = (database: Database) => Promise<unknown>;

function of(name: EventName): Event {
  return ({ cluster }) => cluster.store.update((tx) => EVENTS[name](cluster, tx));
}

const TABLE = {
  update: of("good"),
  recreate: of("recreate"),
  drain: of("drainOld"),
  die: of("dieOld"),
  move: of("moveVolume"),
  prune: of("prune"),
  loseDisk: ({ disasters, home }) => disasters.loseDisk(home),
  reinstall: ({ disasters, home }) => disasters.reinstall(home, "as before"),
  reinstallElsewhere: ({ disasters, home }) => disasters.reinstall(home, "at another address"),
  reinstallBare: ({ disasters, home }) => disasters.reinstall(home, "without its disk"),
  restore: ({ disasters }) => disasters.restore("beside running tasks"),
  restoreAfterReset: ({ disasters }) => disasters.restore("after a reset"),
} satisfies Record<string, Event>;

export type Sequence = readonly (keyof typeof TABLE)[];

export const EXIT_EVENTS = Object.keys(TABLE) as Sequence;
/** Stands for these sequences where a command takes the name of a shape. */
export const EXITS = "exits";

/** Resolves with the exits that the sequence ends with. Throws its fault. */
export async function play(
  sequence: Sequence,
  taken?: number,
): Promise<readonly Exit[] | undefined> {
  await using cluster = new ExploredCluster();
  await cluster.begin(SHAPES["stayingDatabase"] ?? assert.fail());
  const database = new Database(cluster);
  try {
    for (const name of sequence) {
      await TABLE[name](database);
      await cluster.pass(PAUSE_SECONDS);
      assert.ok(database.outcome?.hasAllRows, `it runs on ${database.home} without all rows`);
    }
  } catch (error) {
    if (isRefusal(error)) return undefined;
    throw error;
  }
  if (cluster.serving().length > 0) return [];
  const exits = exitsOf(database);
  const exit = exits[taken ?? -1];
  if (exit !== undefined) await take(database, exit);
  return exits;
}

function exitsOf({ causes }: Database): readonly Exit[] {
  assert.ok(causes.length > 0, "it waits without a reason");
  for (const { problem, fix } of causes) {
    assert.doesNotMatch(
      problem,
      /weft\.(volumes|failover)/,
      "a message quotes a label that is not set",
    );
    assert.ok(exitsIn(fix).length >= 2, `a message lacks an exit: ${problem}. ${fix}`);
  }
  const exits = causes.flatMap(({ fix }) => exitsIn(fix));
  return [...new Map(exits.map((exit) => [exit.steps.join(), exit])).values()];
}

async function take(database: Database, exit: Exit): Promise<void> {
  const { cluster, disasters } = database;
  const text = `after '${exit.steps.join("' and '")}'`;
  // A deleted volume is on no disk.
  const [verb, host = ""] = exit.steps[0]?.split(" ") ?? [];
  if (verb === "mount" && !disasters.unmounted.has(host)) return;
  const follow = async ({ steps }: Exit) => {
    for (const step of steps) await disasters.take(step);
    await cluster.pass(PAUSE_SECONDS);
  };
  await follow(exit);
  // Work on a host or a node may leave a second obstacle, as a drain does behind a missing disk. The next message names it.
  for (
    let left = OBSTACLES_MAX;
    left > 0 && verb !== "weft" && cluster.serving().length === 0;
    left--
  ) {
    const goal: readonly Promised[] = exit.promised.includes("data")
      ? ["data", `on ${database.home}`]
      : ["without"];
    const next = exitsOf(database).find(({ promised }) =>
      promised.some((each) => goal.includes(each)),
    );
    await follow(next ?? assert.fail(`no exit is left ${text}`));
  }
  assert.equal(cluster.serving().length, 1, `it waits ${text}: ${database.causes[0]?.problem}`);
  assert.ok(
    keepsPromise(exit, database.outcome ?? assert.fail()),
    `${text} it runs on ${database.home}, not ${exit.promised.join(" or ")}`,
  );
  const repeated = database.causes.find(
    ({ fix }) => verb === "weft" && fix.includes(`'${exit.steps[0]}'`),
  );
  assert.equal(repeated, undefined, `${text} the same command is advised again`);
}

export interface ExitExploration {
  /** The exits that were taken. */
  taken: number;
  readonly failures: string[];
}

/** Tries all sequences that continue the beginning with up to `length` events. With a beginning, the first failure is the end. */
export async function exploreExits(beginning: Sequence, length: number): Promise<ExitExploration> {
  const result: ExitExploration = { taken: 0, failures: [] };
  const visit = async (sequence: Sequence, left: number): Promise<void> => {
    if (beginning.length > 0 && result.failures.length > 0) return;
    try {
      const exits = await play(sequence);
      if (exits === undefined) return;
      for (const at of exits.keys()) await play(sequence, at);
      result.taken += exits.length;
    } catch (error) {
      return void result.failures.push(
        replayLine(["triples", EXITS, ...sequence], messageOf(error)),
      );
    }
    if (left === 0) return;
    for (const name of EXIT_EVENTS) await visit([...sequence, name], left - 1);
  };
  await visit(beginning, length);
  return result;
}
