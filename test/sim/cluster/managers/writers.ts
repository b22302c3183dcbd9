/** Users who create and remove configs without a pause, and the record of what the cluster has acknowledged to them. */
import type { Random } from "../../../../src/base/random.ts";
import { Violation } from "../checks/check.ts";
import { type Cluster, CommandError } from "../cluster.ts";
import type { SimNode } from "../node.ts";
import { chance, duration, fork } from "../world/chance.ts";

/** The pause after a write. */
const PAUSE_MS = { min: 100, max: 5_000 };
/** A writer removes its oldest config beyond this number, so that the store stays small. */
const KEPT_MAX = 4;

export interface Acknowledged {
  readonly name: string;
  readonly isPresent: boolean;
  /** Each copy of the store at this revision or a later one has the write. */
  readonly revision: number;
}

export class Ledger {
  /** By the config's ID. A config whose removal has no answer is left out. */
  readonly configs = new Map<string, Acknowledged>();
  /** By the node's ID. A node whose last change has no answer is left out. */
  readonly roles = new Map<string, string>();
  names = 0;
}

const ledgers = new WeakMap<Cluster, Ledger>();

export function ledgerOf(cluster: Cluster): Ledger {
  const ledger = ledgers.get(cluster) ?? new Ledger();
  ledgers.set(cluster, ledger);
  return ledger;
}

/** The newest revision of each manager's copy. It includes those of daemons that have ended since. */
const newest = new WeakMap<Cluster, number>();

export function newestRevision(cluster: Cluster): number {
  const revisions = cluster.managers.map(({ weft }) => weft?.manager()?.store.view().revision ?? 0);
  newest.set(cluster, Math.max(newest.get(cluster) ?? 0, ...revisions));
  return newest.get(cluster) ?? 0;
}

export interface WritersInit {
  readonly cluster: Cluster;
  readonly random: Random;
  readonly nodes: readonly SimNode[];
  readonly pauseMs?: typeof PAUSE_MS;
}

/** Writes through each of the nodes until `work` is done. Resolves with the errors of the writes that have failed. */
export async function whileWriting(init: WritersInit, work: () => Promise<unknown>) {
  const failures: string[] = [];
  const done = new AbortController();
  const writing = init.nodes.map(async (node) => {
    const writer = new Writer(init.cluster, node);
    const random = fork(init.random);
    while (!done.signal.aborted) {
      try {
        await writer.write(random);
      } catch (error) {
        if (!(error instanceof CommandError)) throw error;
        failures.push(error.message);
        init.cluster.world.history.note("writer", error.message);
      }
      const { min, max } = init.pauseMs ?? PAUSE_MS;
      await init.cluster.world.sleep(duration(random, min, max));
    }
  });
  await Promise.all([...writing, work().finally(() => done.abort())]);
  return failures;
}

class Writer {
  readonly #cluster: Cluster;
  readonly #node: SimNode;
  readonly #ledger: Ledger;
  readonly #own: string[] = [];

  constructor(cluster: Cluster, node: SimNode) {
    this.#cluster = cluster;
    this.#node = node;
    this.#ledger = ledgerOf(cluster);
  }

  async write(random: Random): Promise<void> {
    const oldest = this.#own.length > KEPT_MAX ? this.#own.shift() : undefined;
    if (oldest !== undefined) return await this.#remove(oldest);
    const id = await this.#create();
    if (chance(random, 0.3)) await this.#read(id);
  }

  async #create(): Promise<string> {
    const name = `c${++this.#ledger.names}`;
    const body = { Name: name, Data: "eA==" };
    const { ID } = await this.#ask<{ ID: string }>("POST", "/configs/create", body);
    this.#own.push(ID);
    this.#acknowledge(ID, name, true);
    return ID;
  }

  async #remove(id: string): Promise<void> {
    const { name = "" } = this.#ledger.configs.get(id) ?? {};
    this.#ledger.configs.delete(id);
    await this.#ask("DELETE", `/configs/${id}`);
    this.#acknowledge(id, name, false);
  }

  /** A manager that is behind has to say so. */
  async #read(id: string): Promise<void> {
    const { status, isOutdated } = await this.#cluster.api(this.#node, "GET", `/configs/${id}`);
    if (status !== 404 || isOutdated) return;
    throw new Violation(`${this.#node.name} has acknowledged config ${id}, and then denies it`);
  }

  #acknowledge(id: string, name: string, isPresent: boolean): void {
    this.#ledger.configs.set(id, { name, isPresent, revision: newestRevision(this.#cluster) });
    this.#cluster.count("acknowledged writes");
  }

  /** Each name is used once, and each config is removed once. So only a second execution finds a conflict, or nothing. */
  async #ask<T>(method: string, path: string, body?: unknown): Promise<T> {
    const answer = await this.#cluster.api<T>(this.#node, method, path, body);
    if (answer.status < 300) return answer.body;
    const text = `${method} ${path} on ${this.#node.name}: ${answer.status} ${JSON.stringify(answer.body)}`;
    const isRepeated = answer.status === 404 || answer.status === 409;
    throw isRepeated
      ? new Violation(`a write is lost or applied twice: ${text}`)
      : new CommandError(text);
  }
}
