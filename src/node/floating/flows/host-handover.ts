/** Handovers on a real kernel. It leads those to this node, and answers the requests of other nodes. */
import { randomInt } from "node:crypto";
import { unreachable } from "../../../base/assert.ts";
import { UnavailableError } from "../../../base/errors.ts";
import type { MeshNode } from "../../../shared/mesh/mesh.ts";
import { DelayedResets } from "./delayed-resets.ts";
import type { FlowHandover, FlowPeers, Takeover } from "./handover.ts";
import {
  type Answer,
  decodeAnswer,
  decodeRequest,
  EMPTY_ANSWER,
  encode,
  type Handover,
  type Request,
} from "./messages.ts";
import { NewHolder } from "./new-holder.ts";
import { OldHolder } from "./old-holder.ts";
import { type HandoverHere, listZone, move, prepare } from "./own-tasks.ts";
import { HandoverTables, type TablesComponents } from "./tables.ts";

export class HostHandover implements FlowHandover {
  readonly #components: TablesComponents;
  readonly #peers: FlowPeers;
  readonly #tables: HandoverTables;
  readonly #oldHolder: OldHolder;
  readonly #delayedResets: DelayedResets;
  /** Handovers to this node that are in progress, by address. They never reject. */
  readonly #arriving = new Map<string, Promise<unknown>>();
  /** The same handovers, so that a release can stop their moves. */
  readonly #taking = new Map<string, NewHolder>();
  /** Handovers from a holder that seemed dead, by address. They can be undone until the next handover begins. */
  readonly #unplanned = new Map<string, NewHolder>();

  constructor(components: TablesComponents, peers: FlowPeers) {
    const { clock, log } = components;
    this.#components = components;
    this.#peers = peers;
    this.#tables = new HandoverTables(components);
    this.#oldHolder = new OldHolder({ mesh: peers.mesh, clock, log });
    this.#delayedResets = new DelayedResets(components);
    peers.serve((payload) => this.#serve(payload));
  }

  async start(): Promise<void> {
    await this.reset().catch((error: unknown) => {
      this.#components.log.warn("cannot remove the rules of an earlier daemon's handovers", {
        error,
      });
    });
  }

  async stop(): Promise<void> {
    await Promise.all(this.#arriving.values());
    await this.#oldHolder.stop();
    await this.#delayedResets.stop();
    await this.#tables.stop();
  }

  async reset(): Promise<void> {
    await this.#delayedResets.stop();
    await this.#tables.reset();
  }

  delayResets(address: string): Promise<void> {
    return this.#delayedResets.renew(address);
  }

  async takeOver(taken: Takeover, hold: () => Promise<void>): Promise<void> {
    const { address } = taken;
    const work = this.#takeOver(taken, hold);
    const settled = Promise.allSettled([work]);
    this.#arriving.set(address, settled);
    await settled;
    if (this.#arriving.get(address) === settled) {
      this.#arriving.delete(address);
      this.#taking.delete(address);
    }
    await work;
  }

  async release(address: string, drop: () => Promise<void>, holder?: number): Promise<void> {
    this.#taking.get(address)?.released();
    await this.#oldHolder.release(address, drop);
    const taken = this.#unplanned.get(address);
    this.#unplanned.delete(address);
    if (taken !== undefined && taken.from === holder) await taken.undo();
    await this.#delayedResets.end(address);
  }

  async #takeOver(
    { address, from, isPlanned, isVacant, hasRival, assertUnclaimed }: Takeover,
    hold: () => Promise<void>,
  ): Promise<void> {
    const to = this.#self()?.index;
    this.#unplanned.delete(address);
    if (from === undefined || to === undefined || from === to) {
      this.#oldHolder.keepEntries(address);
      await this.#tables.endHandover(address).catch((error: unknown) => this.#warn(address, error));
      return await hold();
    }
    await this.#oldHolder.forget(address);
    const here = this.#here({ id: randomInt(2 ** 32), address, from, to });
    const ask = (node: MeshNode, request: Request) => this.#ask(node, request);
    const { log } = this.#components;
    const taking = new NewHolder(
      { ask, hasRival, assertUnclaimed, mesh: this.#peers.mesh, log },
      here,
    );
    this.#taking.set(address, taking);
    if (!isPlanned) this.#unplanned.set(address, taking);
    await taking.takeOver({ isPlanned, isVacant }, hold);
  }

  async #ask({ nodeID }: MeshNode, request: Request): Promise<Answer> {
    if (nodeID === this.#peers.nodeID) return await this.#answer(request);
    const answer = await this.#peers.request(nodeID, await encode(request));
    return await decodeAnswer(answer, request.handover.address);
  }

  async #serve(payload: Buffer): Promise<Buffer> {
    try {
      return await encode(await this.#answer(await decodeRequest(payload)));
    } catch (error) {
      this.#components.log.warn("a request of a floating address's new holder has failed", {
        error,
      });
      throw error;
    }
  }

  async #answer({ kind, handover, flows, ticket, isPlanned }: Request): Promise<Answer> {
    const here = this.#here(handover);
    if (handover.to !== here.self.index) this.#unplanned.delete(handover.address);
    switch (kind) {
      case "list":
        await this.#arriving.get(handover.address);
        return await this.#oldHolder.list(here);
      case "close":
        return await this.#oldHolder.close(here, ticket);
      case "list-zone":
        return { flows: await listZone(here) };
      case "prepare":
        await prepare(here, flows);
        return EMPTY_ANSWER;
      case "move":
        await move(here, flows, isPlanned === true);
        return EMPTY_ANSWER;
      case "end":
        await this.#oldHolder.end(here, ticket);
        return EMPTY_ANSWER;
      default:
        return unreachable(kind);
    }
  }

  #here(handover: Handover): HandoverHere {
    const [mesh, self] = [this.#peers.mesh(), this.#self()];
    if (mesh === undefined || self === undefined)
      throw new UnavailableError("this node has no mesh");
    return { handover, mesh, self, tables: this.#tables };
  }

  #self(): MeshNode | undefined {
    return this.#peers.mesh()?.nodes.find(({ nodeID }) => nodeID === this.#peers.nodeID);
  }

  #warn(address: string, error: unknown): void {
    this.#components.log.warn("cannot remove the rules of an earlier handover", { address, error });
  }
}
