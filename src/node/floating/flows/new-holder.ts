/** The new holder leads a handover. README.md has its steps. */
import { UnavailableError } from "../../../base/errors.ts";
import type { Logger } from "../../../base/logger.ts";
import {
  listEntries,
  type Replacement,
  replaceEntries,
} from "../../../kernel/conntrack/entry-table.ts";
import type { Mesh, MeshNode } from "../../../shared/mesh/mesh.ts";
import type { Takeover } from "./handover.ts";
import { nodesBehind, type Target, targetsOf } from "./lists.ts";
import { type Answer, EMPTY_ANSWER, type MovingFlow, type Request } from "./messages.ts";
import type { HandoverHere } from "./own-tasks.ts";
import { NodeEntries } from "./replacements.ts";
import { GUARD_TCP } from "./rules.ts";

/** The longest wait of datagrams for the lists, after a death. Then a flow without an entry is balanced again. */
const GUARD_UDP = "udp timeout 2s";

export interface NewHolderComponents extends Pick<Takeover, "hasRival" | "assertUnclaimed"> {
  /** Sends a request to a node, which may be this one. */
  readonly ask: (node: MeshNode, request: Request) => Promise<Answer>;
  /** The present mesh, which may be newer than that of the handover's start. */
  readonly mesh: () => Mesh | undefined;
  readonly log: Logger;
}

/** One handover. */
export class NewHolder {
  readonly #here: HandoverHere;
  readonly #components: NewHolderComponents;
  readonly #targets: ReadonlyMap<string, Target>;
  /** The flows that have an entry here, by the index of their task's node. */
  readonly #inserted = new Map<number, readonly MovingFlow[]>();
  /** The moves that have begun after a death. They never reject. */
  readonly #moves: Promise<void>[] = [];
  #isReleased = false;
  /** Whether the old holder has answered `list`. */
  #isPlanned = false;

  constructor(components: NewHolderComponents, here: HandoverHere) {
    this.#components = components;
    this.#here = here;
    this.#targets = targetsOf(here.mesh, here.handover.address);
  }

  /** As `FlowHandover.takeOver`. */
  async takeOver(
    { isPlanned, isVacant }: Pick<Takeover, "isPlanned" | "isVacant">,
    hold: () => Promise<void>,
  ): Promise<void> {
    const { address, from } = this.#here.handover;
    const first = isPlanned ? await this.#ask(from, "list") : undefined;
    this.#isPlanned = first !== undefined;
    try {
      // Another node may have taken the address while `list` waited. Its flows would break now.
      this.#components.assertUnclaimed();
      if (!isPlanned) await this.#afterDeath(hold);
      else if (first !== undefined) await this.#asPlanned(first, hold);
      // Only a living holder can tell the address' flows from those of its own addresses. So none moves without its list.
      else if (isVacant) await hold();
      else throw new UnavailableError("its holder does not list its connections at port 7946/tcp");
    } finally {
      await this.#attempt(() => this.#here.tables.clear(this.#here.handover, "guarded"));
      if (first !== undefined) await this.#ask(from, "end", [], first.ticket);
    }
    const moved = [...this.#inserted.values()].reduce((sum, { length }) => sum + length, 0);
    this.#components.log.info("flows have followed the address", { address, moved });
  }

  /** The index of the old holder. */
  get from(): number {
    return this.#here.handover.from;
  }

  /** Notes that this node gives the address up. A list that arrives later must not draw flows here. */
  released(): void {
    this.#isReleased = true;
  }

  /** Returns the flows to the old holder's zone, because that holder was alive, and has kept the address and its entries. */
  async undo(): Promise<void> {
    const { handover, mesh } = this.#here;
    // With the same ID, the nodes keep the rules for late packets.
    const back = { ...handover, from: handover.to, to: handover.from };
    await Promise.all(this.#moves);
    await Promise.all(
      mesh.nodes.map(async (node) => {
        const flows = this.#inserted.get(node.index);
        if (flows === undefined) return;
        const request = { kind: "move", handover: back, flows, ticket: undefined } as const;
        await this.#attempt(() => this.#components.ask(node, request), { node: node.nodeID });
      }),
    );
  }

  /** Takes over from a dead holder. New clients are waiting, so the address comes first. No node waits for another one's list. */
  async #afterDeath(hold: () => Promise<void>): Promise<void> {
    const { handover, mesh } = this.#here;
    await this.#guard([GUARD_TCP, GUARD_UDP]);
    await hold();
    // The user's program may have taken long.
    await this.#guard([GUARD_TCP, GUARD_UDP]);
    const entries = this.#entries();
    const nodes = [...nodesBehind(mesh, handover.address)].filter((node) => node !== handover.from);
    await Promise.all(
      nodes.map(async (node) => {
        const { flows } = (await this.#ask(node, "list-zone")) ?? EMPTY_ANSWER;
        const listed = await entries;
        const hasRival = await this.#attempt(async () => await this.#components.hasRival?.());
        if (hasRival === true || this.#isReleased) return;
        const ofNode = this.#byNode(flows).get(node) ?? [];
        const moving = this.#insert(listed, node, ofNode).then(() => this.#move(node));
        this.#moves.push(moving);
        await moving;
      }),
    );
  }

  /**
   * Takes over from a living holder. Both holders forward the known flows before the address moves. Only those that begin
   * meanwhile may stall.
   */
  async #asPlanned(first: Answer, hold: () => Promise<void>): Promise<void> {
    await this.#guard([GUARD_TCP]);
    await this.#adopt(first.flows);
    try {
      await hold();
    } catch (error) {
      await this.#giveBack();
      throw error;
    }
    const { from } = this.#here.handover;
    const { flows } = (await this.#ask(from, "close", [], first.ticket)) ?? EMPTY_ANSWER;
    const known = new Set(first.flows.map(keyOf));
    await this.#adopt(flows.filter((flow) => !known.has(keyOf(flow))));
    await Promise.all([...this.#inserted.keys()].map((node) => this.#move(node)));
  }

  /** Forwards these flows from this node. A task's node has to be prepared before this node sends it a packet. */
  async #adopt(flows: readonly MovingFlow[]): Promise<void> {
    if (flows.length === 0) return;
    const entries = this.#entries();
    await Promise.all(
      [...this.#byNode(flows)].map(async ([node, ofNode]) => {
        const isPrepared = (await this.#ask(node, "prepare", ofNode)) !== undefined;
        if (isPrepared) await this.#insert(await entries, node, ofNode);
      }),
    );
  }

  async #insert(
    entries: NodeEntries | undefined,
    node: number,
    flows: readonly MovingFlow[],
  ): Promise<void> {
    const planned =
      entries?.insertion(this.#withoutDrained(flows), node === this.#here.self.index) ?? [];
    const inserted = (await this.#attempt(() => replaceEntries(planned))) ?? [];
    const before = this.#inserted.get(node) ?? [];
    if (flows.length > 0)
      this.#inserted.set(node, [...before, ...inserted.map(({ flow }) => flow)]);
  }

  async #move(node: number): Promise<void> {
    const flows = this.#inserted.get(node);
    if (flows !== undefined) await this.#ask(node, "move", flows);
  }

  /** Gives up the handover. The old holder keeps the address. Only the flows to this node's own tasks have changed their way. */
  async #giveBack(): Promise<void> {
    const { handover, self } = this.#here;
    const back = { ...handover, from: handover.to, to: handover.from };
    await this.#attempt(async () => {
      const listed = await listEntries(handover.address);
      const entries = new NodeEntries(listed, back, self.index);
      for (const [node, flows] of this.#inserted) {
        const removals = flows
          .flatMap((flow) => entries.before(flow) ?? [])
          .map((entry) => ({ remove: [entry] }));
        await replaceEntries<Replacement>(node === self.index ? entries.rezoning(flows) : removals);
      }
    });
  }

  /**
   * Leaves out the UDP flows to draining tasks. A task's drain ends when its UDP clients use other tasks. The datapath
   * sends them there once, at the drain's start.
   */
  #withoutDrained(flows: readonly MovingFlow[]): readonly MovingFlow[] {
    const targets = targetsOf(
      this.#components.mesh() ?? this.#here.mesh,
      this.#here.handover.address,
    );
    return flows.filter(
      ({ protocol, target }) =>
        protocol === "tcp" || targets.get(target.address)?.endpoint.state === "live",
    );
  }

  /** Groups the flows by their task's node, without those to tasks that are gone. */
  #byNode(flows: readonly MovingFlow[]): ReadonlyMap<number, readonly MovingFlow[]> {
    const known = flows.filter(({ target }) => this.#targets.has(target.address));
    return Map.groupBy(
      known,
      ({ target }) => this.#targets.get(target.address)?.endpoint.nodeIndex ?? 0,
    );
  }

  #entries(): Promise<NodeEntries | undefined> {
    const { handover, self } = this.#here;
    return this.#attempt(
      async () => new NodeEntries(await listEntries(handover.address), handover, self.index),
    );
  }

  async #guard(protocols: readonly string[]): Promise<void> {
    await this.#attempt(() => this.#here.tables.assign(this.#here.handover, "guarded", protocols));
  }

  /** Sends a request to a node. Undefined if it does not answer. */
  async #ask(
    index: number,
    kind: Request["kind"],
    flows: readonly MovingFlow[] = [],
    ticket?: number,
  ): Promise<Answer | undefined> {
    const { handover, mesh } = this.#here;
    const node = mesh.nodes.find((one) => one.index === index);
    if (node === undefined) return undefined;
    const isPlanned = this.#isPlanned;
    const request = () => this.#components.ask(node, { kind, handover, flows, ticket, isPlanned });
    return await this.#attempt(request, { node: node.nodeID, request: kind });
  }

  /** Runs one step, and logs its failure. A failure costs some connections, and the handover continues. */
  async #attempt<T>(work: () => Promise<T>, fields: object = {}): Promise<T | undefined> {
    try {
      return await work();
    } catch (error) {
      const { address } = this.#here.handover;
      this.#components.log.warn("some flows do not follow the address", {
        address,
        ...fields,
        reason: error,
      });
      return undefined;
    }
  }
}

function keyOf({ id, protocol, client, port }: MovingFlow): string {
  return `${id} ${protocol} ${client.address} ${client.port} ${port}`;
}
