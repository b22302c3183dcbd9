/** Reads the mesh's part of this host's kernel, and changes it by plans. All calls but `read` need a turn. */
import { linksThere } from "../../../kernel/routes/links.ts";
import type { HostFacts } from "../desired/host-facts.ts";
import type { KernelState } from "../desired/kernel-state.ts";
import { isSameTopology, type MeshView } from "../desired/mesh-view.ts";
import { EMPTY_NETWORK, type NetworkState } from "../desired/network-state.ts";
import type { FirewallsFound } from "../firewalls/host-firewalls.ts";
import type { OverlaysFound } from "../overlay/overlay-datapath.ts";
import type { Drift } from "../plan/drifts.ts";
import { isEmpty, type Plan, startsEncrypting } from "../plan/kernel-plan.ts";
import type { ViewOnHost } from "../plan/narrow-views.ts";
import type { DatapathParts } from "./datapath-parts.ts";
import { type KernelReading, readKernel } from "./read-back.ts";

/** The mesh that the datapath keeps in the kernel. */
export interface KeptMesh {
  /** The last view. Undefined before the first one, and after a reset. */
  readonly view: MeshView | undefined;
  /** Whether the kernel has had a view. From then on, clients of reserved ports reach the mesh's rules. See gate.ts. */
  readonly isOpen: boolean;
}

/** Result of reading the host once. */
export interface HostReadings {
  readonly kernel: KernelReading;
  readonly overlays: OverlaysFound;
  readonly firewalls: FirewallsFound;
}

export class HostKernel {
  readonly #parts: DatapathParts;

  constructor(parts: DatapathParts) {
    this.#parts = parts;
  }

  /**
   * Reads everything that audits compare, and changes nothing in this process. The result is obsolete if a change happens
   * meanwhile.
   */
  async read(): Promise<HostReadings> {
    const { nft, overlays, firewalls } = this.#parts;
    const kernel = await readKernel(nft);
    return {
      kernel,
      overlays: await overlays.readBack(kernel.listing),
      firewalls: await firewalls.read(),
    };
  }

  /** The next plan starts from this state. */
  use({ kernel, firewalls }: HostReadings): KernelReading {
    const reading = this.#parts.known.noteReading(kernel);
    this.#parts.host.update(reading);
    this.#parts.firewalls.update(firewalls);
    return reading;
  }

  async readBack(): Promise<KernelReading> {
    return this.use(await this.read());
  }

  /** The host's properties for the desired state. `links`: names of the links that exist. */
  async facts(
    view: MeshView,
    network: NetworkState,
    links: ReadonlySet<string>,
  ): Promise<HostFacts> {
    const { host, known } = this.#parts;
    return await host.facts(view, network, links, known.interfacesOf(view));
  }

  /**
   * The same for an apply. While only services and tasks change, the host's settings are not read again: an audit follows
   * each change of them. Forwarding that is still off may have been allowed meanwhile.
   */
  async factsForApply(view: MeshView): Promise<HostFacts> {
    const { host, known } = this.#parts;
    const { applied, network = EMPTY_NETWORK } = known;
    const links = linksThere(view.localLinks.map(({ link }) => link));
    if (applied?.facts.forwarding !== true || !isSameTopology(applied.view, view))
      return await this.facts(view, network, links);
    return { ...applied.facts, links, interfaces: host.addressesOf(known.interfacesOf(view)) };
  }

  /** Resolves when the kernel has the whole plan, and with it the view. `after`: the state that was planned. */
  async execute(changing: Plan, on: ViewOnHost, after: KernelState): Promise<void> {
    const { executor, known, offload, turns, udp } = this.#parts;
    if (known.applied === undefined && changing.transaction.length > 0) udp.distrust();
    // The kernel's state is unknown until all commands are done.
    known.forget();
    if (!isEmpty(changing) || executor.hasPending) {
      turns.noteChange();
      // The programs send packets of established connections around the tunnel's device, unencrypted. They are attached
      // again for an encrypted mesh.
      if (startsEncrypting(changing)) offload.detach(on.view);
      await executor.execute(changing, () => udp.follow(on));
    } else {
      await udp.follow(on);
    }
    known.noteApplied(on, after);
  }

  async repairFirewalls(): Promise<Drift[]> {
    this.#parts.turns.noteChange();
    return await this.#parts.firewalls.repair();
  }
}
