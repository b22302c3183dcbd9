/** The part of a living holder that gives an address up. */
import { randomInt } from "node:crypto";
import { type Clock, type Timer, within } from "../../../base/clock.ts";
import { ConflictError, ForbiddenError } from "../../../base/errors.ts";
import type { Logger } from "../../../base/logger.ts";
import {
  listEntries,
  relaxEntries,
  replaceEntries,
} from "../../../kernel/conntrack/entry-table.ts";
import type { Mesh } from "../../../shared/mesh/mesh.ts";
import { listOfHolder, targetsOf } from "./lists.ts";
import type { Answer, MovingFlow } from "./messages.ts";
import type { HandoverHere } from "./own-tasks.ts";
import { GUARD_TCP, MOVE_S } from "./rules.ts";

/** The time after which the address is dropped if the new holder has not asked for the last list. */
const CLOSE_WAIT_MS = 3_000;
/** The age of a handover up to which a second successor waits for its end. The gossip ends its request after 5 s. */
const WAIT_MS = 4_000;
/** The age of a handover up to which other successors are refused. Its node may have died then. */
export const TURN_MS = 20_000;
/** The time after which the release ends if the new holder has not finished. */
const END_WAIT_MS = 10_000;
/** The time by which the entries outlast both release and handover. Neighbours may learn slowly, and a successor may ask late. */
export const FORGET_MS = 15_000;
/** The time for which new connections of such neighbours are dropped. They would be in no list. */
const CLOSED_S = 30;

export interface OldHolderComponents {
  readonly mesh: () => Mesh | undefined;
  readonly clock: Clock;
  readonly log: Logger;
}

/** A handover that the new holder has begun. */
interface Begun {
  /** The index of the new holder. */
  readonly to: number;
  readonly at: number;
  readonly ticket: number;
  /** The new holder has the address. */
  isClosed: boolean;
  readonly closed: PromiseWithResolvers<void>;
  readonly ended: PromiseWithResolvers<void>;
}

export class OldHolder {
  readonly #components: OldHolderComponents;
  /** The handovers that have begun, by address. */
  readonly #begun = new Map<string, Begun>();
  /** The last handover of each address, unless it has ended without a move. It outlasts `end`, because a claim may be slow. */
  readonly #turns = new Map<string, Pick<Begun, "to" | "at">>();
  readonly #forgetting = new Map<string, Timer>();

  constructor(components: OldHolderComponents) {
    this.#components = components;
  }

  async stop(): Promise<void> {
    for (const address of this.#forgetting.keys()) await this.forget(address);
  }

  async list(here: HandoverHere): Promise<Answer> {
    const { address, to } = here.handover;
    const { clock } = this.#components;
    // Two nodes begin at once if the first successor is drained too. The second one must not replace its ticket and rules.
    const earlier = this.#begun.get(address);
    if (earlier !== undefined && earlier.to !== to)
      await within(
        clock,
        Math.max(0, earlier.at + WAIT_MS - clock.monotonic()),
        earlier.ended.promise,
      );
    const turn = this.#turns.get(address);
    if (turn !== undefined && turn.to !== to && clock.monotonic() - turn.at < TURN_MS)
      throw new ConflictError(`another node is taking ${address}`);
    this.#turns.set(address, { to, at: clock.monotonic() });
    const ticket = randomInt(2 ** 32);
    this.#begun.set(address, {
      to,
      at: clock.monotonic(),
      ticket,
      isClosed: false,
      closed: Promise.withResolvers(),
      ended: Promise.withResolvers(),
    });
    try {
      // This node may announce the address after the new holder. It then gets packets of the new holder's connections.
      await here.tables.assign(here.handover, "guarded", [GUARD_TCP]);
      if (this.#forgetting.has(address)) this.#forgetLater(address);
      return { flows: await this.#listed(here), ticket };
    } catch (error) {
      // The new holder gets no ticket, so the release would wait for its `end` in vain.
      await this.end(here, ticket);
      throw error;
    }
  }

  /** Stops accepting connections, and lists the flows. So this list is complete. */
  async close(here: HandoverHere, ticket: number | undefined): Promise<Answer> {
    const { address } = here.handover;
    const begun = this.#begunWith(address, ticket);
    begun.isClosed = true;
    try {
      await here.tables.assign(here.handover, "closed", [`tcp timeout ${CLOSED_S}s`]);
      return { flows: await this.#listed(here) };
    } finally {
      begun.closed.resolve();
    }
  }

  async end({ handover, tables }: HandoverHere, ticket: number | undefined): Promise<void> {
    const { closed, ended, isClosed } = this.#begunWith(handover.address, ticket);
    this.#begun.delete(handover.address);
    if (!isClosed) this.#turns.delete(handover.address);
    if (this.#forgetting.has(handover.address)) this.#forgetLater(handover.address);
    closed.resolve();
    await tables.clear(handover, "guarded").finally(ended.resolve);
  }

  async release(address: string, drop: () => Promise<void>): Promise<void> {
    const { clock } = this.#components;
    const begun = this.#begun.get(address);
    this.#forgetLater(address);
    if (begun !== undefined) await within(clock, CLOSE_WAIT_MS, begun.closed.promise);
    await drop();
    if (begun !== undefined) await within(clock, END_WAIT_MS, begun.ended.promise);
  }

  /** The node takes back an address that no other one has held meanwhile. Returns whether it has released it lately. */
  keepEntries(address: string): boolean {
    this.#turns.delete(address);
    this.#forgetting.get(address)?.cancel();
    return this.#forgetting.delete(address);
  }

  /** Deletes the entries of a released address, which would be outdated when the node holds it again. Never rejects. */
  async forget(address: string): Promise<void> {
    const { log } = this.#components;
    const mesh = this.#components.mesh();
    if (!this.keepEntries(address) || mesh === undefined) return;
    try {
      const targets = targetsOf(mesh, address);
      const moved = (await listEntries(address)).filter(
        ({ server, target }) => server.address === address && targets.has(target.address),
      );
      await replaceEntries(moved.map((entry) => ({ remove: [entry] })));
    } catch (error) {
      log.warn("cannot forget the flows of a released address", { address, error });
    }
  }

  /**
   * Deletes the address' entries after the handover. Replies return through this node until the handover ends. Without an
   * entry, a reply ends in a reset.
   */
  #forgetLater(address: string): void {
    const { clock } = this.#components;
    const delayMs = this.#begun.has(address) ? MOVE_S * 1_000 : FORGET_MS;
    this.#forgetting.get(address)?.cancel();
    const timer = clock.timer("forget flows", delayMs, () => void this.forget(address));
    this.#forgetting.set(address, timer);
  }

  async #listed({ handover, mesh }: HandoverHere): Promise<MovingFlow[]> {
    const { address } = handover;
    const entries = (await listEntries(address)).filter(({ server }) => server.address === address);
    // During the handover, a flow's requests and replies may take different holders.
    await relaxEntries(entries.filter(({ phase }) => phase !== "closed"));
    return listOfHolder(entries, mesh, handover);
  }

  #begunWith(address: string, ticket: number | undefined): Begun {
    const begun = this.#begun.get(address);
    if (begun === undefined || begun.ticket !== ticket)
      throw new ForbiddenError(`no handover of ${address} has this ticket`);
    return begun;
  }
}
