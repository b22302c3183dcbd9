/**
 * A host's kernel, as far as the mesh uses it. The datapath's own `desired` and `plan` compute each transaction, and the
 * fake nftables runs it. The tracer then walks packets through the resulting rules.
 */
import type { MeshApplied, MeshDatapath } from "../../../../src/node/agent/mesh/applier.ts";
import { desired } from "../../../../src/node/datapath/desired/desired.ts";
import {
  EMPTY_STATE,
  type KernelState,
} from "../../../../src/node/datapath/desired/kernel-state.ts";
import type { MeshView } from "../../../../src/node/datapath/desired/mesh-view.ts";
import type { EncryptedTunnels } from "../../../../src/node/datapath/encryption/encrypted-tunnels.ts";
import { plan } from "../../../../src/node/datapath/plan/kernel-plan.ts";
import { makeFacts } from "../../../../src/node/datapath/testing/datapath-views.ts";
import { runTransaction } from "../../../../src/node/datapath/testing/fake-nft.ts";
import { trace } from "../../../../src/node/datapath/trace/packet-trace.ts";
import type { Outcome, Probe } from "../../../../src/shared/mesh/trace-result.ts";
import { duration } from "../world/chance.ts";
import { currentProcess } from "../world/process.ts";

/** The time of one change of the kernel. */
const APPLY_MS = { min: 1, max: 30 };

export class Kernel implements MeshDatapath {
  /** The last applied view. Undefined after a boot, and outside of a cluster. */
  view: MeshView | undefined;
  /** The part of the running daemon that applies the keys. */
  encryption?: EncryptedTunnels;
  /** Changes take this many times as long, as on a busy host. */
  slowness = 1;
  #state = EMPTY_STATE;
  /** The view that `#state` has. */
  #planned: MeshView | undefined;

  async apply(view: MeshView): Promise<MeshApplied> {
    const { world, random } = currentProcess();
    await world.sleep(duration(random, APPLY_MS.min, APPLY_MS.max) * this.slowness);
    this.view = view;
    return { ipv6: false };
  }

  async reset(): Promise<void> {
    this.view = undefined;
    await this.encryption?.reset();
  }

  /** Computed when a packet needs it. Most views of a large cluster are replaced before that. */
  get state(): KernelState {
    const { view } = this;
    if (view === this.#planned) return this.#state;
    const wanted = view ? desired(view, { ...makeFacts(view), ipv6: false }) : EMPTY_STATE;
    const { transaction } = plan(this.#state, wanted);
    this.#state = { ...wanted, ruleset: runTransaction(this.#state.ruleset, transaction) };
    this.#planned = view;
    return this.#state;
  }

  /** The fate of a packet on this host. `choose` stands for the kernel's choice among endpoints. */
  walk(packet: (nodeID: string) => Probe, choose: (count: number) => number): Outcome {
    if (this.view === undefined) return { kind: "refused", at: "" };
    const { self: node, peers } = this.view;
    return trace([{ node, state: this.state }], packet(node.nodeID), choose, peers).outcome;
  }

  readonly queries = {
    inspect: () => Promise.reject(new Error("`weft mesh` is not simulated")),
    trace: () => Promise.reject(new Error("`weft trace` is not simulated")),
    traffic: async () => undefined,
    trafficHistory: async () => undefined,
  };
  audit = async () => {};
  lostAddresses = async () => [];
  watchLinks = () => {};
}
