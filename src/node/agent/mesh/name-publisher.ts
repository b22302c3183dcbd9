/** Brings the keeper's DNS names up to date: each set as a whole once, then its changes. */

import { randomUUID } from "node:crypto";
import { isDeepStrictEqual } from "node:util";
import { defined } from "../../../base/data/defined.ts";
import { ConflictError, InvalidParameterError, UnavailableError } from "../../../base/errors.ts";
import type { Logger } from "../../../base/logger.ts";
import { chunksOf } from "../../../shared/protocol/chunks.ts";
import type { NameGroup } from "../../keeper/dns/name-sets.ts";
import type { KeeperClient } from "../../keeper/protocol.ts";
import type { NameSet } from "./answered-names.ts";

/** The number of names and addresses in one message: some hundred kilobytes. */
const WEIGHT_PER_MESSAGE_MAX = 4_000;

/** A set as the keeper has it. */
interface Published {
  /** The set as it was given. Most of thousands of sets do not change from one time to the next. */
  readonly source: NameSet;
  readonly frame: Frame;
  readonly revision: string;
  readonly groups: ReadonlyMap<string, NameGroup>;
}

type Frame = Omit<NameSet, "groups">;

interface SetChange {
  readonly frame: Frame;
  /** The keeper's revision; absent when the whole set follows. */
  readonly base: string | undefined;
  readonly put: readonly NameGroup[];
  readonly remove: readonly string[];
}

export class NamePublisher {
  readonly #keeper: KeeperClient;
  readonly #log: Logger;
  /** The sets that the keeper has, by their IDs. */
  readonly #published = new Map<string, Published>();
  /** IDs of all sets that the keeper has. */
  #kept: readonly string[] | undefined;
  #count = 0;
  /** Makes revisions unique to this daemon. */
  readonly #name = randomUUID().slice(0, 8);

  constructor(keeper: KeeperClient, log: Logger) {
    this.#keeper = keeper;
    this.#log = log;
  }

  /** Forgets what the keeper has, because it may have been replaced. The next time it gets everything. */
  forget(): void {
    this.#published.clear();
    this.#kept = undefined;
  }

  /** Resolves when the keeper has these sets and no others. A set that fails does not hold back the others. */
  async publish(sets: readonly NameSet[]): Promise<void> {
    const failures: unknown[] = [];
    for (const set of sets) {
      if (this.#published.get(set.set)?.source === set) continue;
      try {
        await this.#publishSet(set);
      } catch (error) {
        if (error instanceof UnavailableError) throw error;
        this.#log.error("the names of a network are not answered", { network: set.suffix, error });
        failures.push(error);
      }
    }
    await this.#keepOnly(sets.map(({ set }) => set).toSorted());
    if (failures.length > 0) throw failures[0];
  }

  async #keepOnly(ids: readonly string[]): Promise<void> {
    if (isDeepStrictEqual(ids, this.#kept)) return;
    await this.#keeper.keepNames(ids);
    this.#kept = ids;
    const kept = new Set(ids);
    for (const id of this.#published.keys()) if (!kept.has(id)) this.#published.delete(id);
  }

  async #publishSet(set: NameSet): Promise<void> {
    try {
      await this.#publishChange(set);
    } catch (error) {
      // The keeper has another revision: it gets the whole set.
      if (!(error instanceof ConflictError)) throw error;
      this.#published.delete(set.set);
      await this.#publishChange(set);
    }
  }

  async #publishChange(set: NameSet): Promise<void> {
    const { groups: list, ...frame } = set;
    const before = this.#published.get(set.set);
    const known = isDeepStrictEqual(frame, before?.frame) ? before : undefined;
    const groups = new Map(list.map((group) => [group.id, group]));
    const put = list.filter((group) => !isSame(known?.groups.get(group.id), group));
    const remove = [...(known?.groups.keys() ?? [])].filter((id) => !groups.has(id));
    let revision = known?.revision;
    if (revision === undefined || put.length + remove.length > 0) {
      // Should this fail, the keeper's revision is unknown.
      this.#published.delete(set.set);
      revision = await this.#send({ frame, base: revision, put, remove });
    }
    this.#published.set(set.set, { source: set, frame, revision, groups });
  }

  /** Sends a change in parts and resolves with its last revision. Leaves out groups that the keeper refuses. */
  async #send({ frame, base: first, put, remove }: SetChange): Promise<string> {
    const isWhole = first === undefined;
    const parts = [...chunksOf(put, WEIGHT_PER_MESSAGE_MAX, weightOf)];
    let base = first;
    let left = remove;
    while (parts.length > 0 || base === undefined) {
      const part = parts.shift() ?? [];
      const revision = this.#nextRevision();
      const more = isWhole && parts.length > 0 ? { more: true } : {};
      const change = { ...frame, ...defined({ base }), ...more, revision, put: part, remove: left };
      try {
        await this.#keeper.changeNames(change);
        base = revision;
        left = [];
      } catch (error) {
        const [group, ...others] = part;
        if (!(error instanceof InvalidParameterError) || group === undefined) throw error;
        if (others.length === 0) {
          this.#log.error("names are refused and not answered", {
            network: frame.suffix,
            group: group.id,
            error,
          });
          // The last message of a set completes it, and the first one has the removals.
          if (parts.length === 0) parts.push([]);
        } else {
          const half = Math.ceil(part.length / 2);
          parts.unshift(part.slice(0, half), part.slice(half));
        }
      }
    }
    return base;
  }

  #nextRevision(): string {
    this.#count += 1;
    return `${this.#name}-${this.#count}`;
  }
}

/** Whether a group is unchanged. Most groups are the same object as before. */
function isSame(before: NameGroup | undefined, after: NameGroup): boolean {
  return before === after || isDeepStrictEqual(before, after);
}

function weightOf({ entries, tasks = [] }: NameGroup): number {
  return entries.reduce((sum, entry) => {
    const { names, addresses = [], peers = [], hosts = [], ports = [] } = entry;
    return sum + names.length + addresses.length + peers.length + hosts.length + ports.length;
  }, 1 + tasks.length);
}
