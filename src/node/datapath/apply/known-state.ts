/**
 * The kernel's state as far as this process knows it. Plans start from it, so the state is read back only after a failure
 * or for an audit, and a change costs time for changed services only.
 */
import { desired, desiredEndpoints, desiredWithoutFixedRules } from "../desired/desired.ts";
import type { HostFacts } from "../desired/host-facts.ts";
import { EMPTY_STATE, type KernelState } from "../desired/kernel-state.ts";
import type { MeshView } from "../desired/mesh-view.ts";
import type { NetworkState } from "../desired/network-state.ts";
import { interfacesNamed } from "../desired/publish-interfaces.ts";
import type { MarkLayout } from "../desired/rules/mark.ts";
import { RefusedRules } from "../desired/rules/refused-rules.ts";
import { narrow, type ViewOnHost } from "../plan/narrow-views.ts";
import { ServiceIndex } from "../plan/service-index.ts";
import type { KernelReading } from "./read-back.ts";

interface LastState {
  /** The view that was applied last. Undefined after reading back. */
  readonly on: ViewOnHost | undefined;
  /** After reading back, the whole state. After an apply, links, settings and rules of the network only. */
  readonly state: KernelState;
}

/** The known and the wanted state, without what they have in common. */
export interface StateChange {
  readonly before: KernelState;
  readonly after: KernelState;
}

const NOTHING: LastState = { on: undefined, state: EMPTY_STATE };

export class KnownState {
  /** Rules that this host refuses. They are in no wanted state. */
  readonly refused = new RefusedRules();
  readonly #mark: MarkLayout;
  readonly #index = new ServiceIndex();
  #last: LastState | undefined;
  #appliedFacts: HostFacts | undefined;

  constructor(mark: MarkLayout) {
    this.#mark = mark;
  }

  /** Undefined when the state must be read back. */
  get network(): NetworkState | undefined {
    return this.#last?.state.network;
  }

  /** The view that the kernel has. Undefined after reading back. */
  get applied(): ViewOnHost | undefined {
    return this.#last?.on;
  }

  /** The host's properties at the last apply or audit. */
  get appliedFacts(): HostFacts | undefined {
    return this.#appliedFacts;
  }

  /** The state must be read back before the next plan. */
  forget(): void {
    this.#last = undefined;
  }

  /** Returns the reading with the endpoints that the kernel does not show: those that drain, or whose link is gone. */
  noteReading(found: KernelReading): KernelReading {
    const endpoints = this.#last && this.#endpointsOf(this.#last);
    const reading =
      endpoints === undefined ? found : { ...found, state: { ...found.state, endpoints } };
    this.#last = { on: undefined, state: reading.state };
    return reading;
  }

  /** The kernel has the view, for which `state` was planned. */
  noteApplied(on: ViewOnHost, state: KernelState): void {
    this.#last = { on, state: remembered(state) };
    this.#appliedFacts = on.facts;
  }

  changeTo(wanted: ViewOnHost): StateChange {
    const { on: applied, state } = this.#last ?? NOTHING;
    if (applied === undefined) return { before: state, after: this.desired(wanted) };
    const narrowed = narrow(applied, wanted, this.#index);
    if (narrowed === undefined)
      return { before: this.desired(applied), after: this.desired(wanted) };
    return {
      before: this.#accepted(desiredWithoutFixedRules(narrowed.before, applied.facts, this.#mark)),
      after: this.#accepted(desiredWithoutFixedRules(narrowed.after, wanted.facts, this.#mark)),
    };
  }

  desired({ view, facts }: ViewOnHost): KernelState {
    return this.#accepted(desired(view, facts, this.#mark));
  }

  /** Interfaces to which services of the view limit their ports. */
  interfacesOf({ services, hostPorts }: MeshView): ReadonlySet<string> {
    this.#index.follow(services);
    return new Set([...this.#index.interfaces.keys(), ...interfacesNamed(hostPorts)]);
  }

  #accepted(state: KernelState): KernelState {
    return { ...state, ruleset: this.refused.without(state.ruleset) };
  }

  #endpointsOf({ on, state }: LastState): KernelState["endpoints"] {
    return on === undefined ? state.endpoints : desiredEndpoints(on.view, on.facts);
  }
}

/** Everything else is computed from the view again. With thousands of services it would take much memory. */
function remembered({ network }: KernelState): KernelState {
  return { ...EMPTY_STATE, network: { ...network, routes: EMPTY_STATE.network.routes } };
}
