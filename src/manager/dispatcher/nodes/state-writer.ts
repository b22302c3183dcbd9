/** Writes the states of nodes to the store, and repeats what a full disk has refused. */
import { isTemporary } from "../../../base/errors.ts";
import { Reconciler } from "../../../base/lifecycle.ts";
import type { Logger } from "../../../base/logger.ts";
import type { Store } from "../../store/store.ts";
import type { Absence } from "./liveness-step.ts";
import { type HelloReport, setNodeReachable, setNodeState } from "./node-writes.ts";

type Unwritten = Absence | { readonly kind: "reachable"; readonly report: HelloReport | undefined };

export class StateWriter {
  readonly #store: Store;
  readonly #unwritten = new Map<string, Unwritten>();
  readonly #writer: Reconciler;

  constructor(store: Store, log: Logger) {
    this.#store = store;
    this.#writer = new Reconciler({
      pass: () => this.#write(),
      onError: (error) => log.error("nodes' states not stored", { error }),
    });
  }

  set(nodeID: string, state: Unwritten): void {
    this.#unwritten.set(nodeID, state);
    this.#writer.markDirty();
  }

  /** The node is in touch, which replaces any waiting state. Resolves also if the disk is full. */
  async setReachable(nodeID: string, report?: HelloReport): Promise<void> {
    this.#unwritten.delete(nodeID);
    try {
      await setNodeReachable(this.#store, nodeID, report);
    } catch (error) {
      if (!isTemporary(error)) throw error;
      if (!this.#unwritten.has(nodeID)) this.set(nodeID, { kind: "reachable", report });
    }
  }

  /** Whether the store still lacks the state of another node than this one. */
  hasUnwrittenBeside(nodeID: string): boolean {
    return this.#unwritten.size > Number(this.#unwritten.has(nodeID));
  }

  /** Resolves when no write is under way. */
  idle(): Promise<void> {
    return this.#writer.idle();
  }

  stop(): Promise<void> {
    return this.#writer.stop();
  }

  async #write(): Promise<void> {
    const written = [...this.#unwritten].map(async ([nodeID, state]) => {
      if (state.kind === "reachable") await setNodeReachable(this.#store, nodeID, state.report);
      else await setNodeState(this.#store, nodeID, state);
      if (this.#unwritten.get(nodeID) === state) this.#unwritten.delete(nodeID);
    });
    await Promise.all(written);
  }
}
