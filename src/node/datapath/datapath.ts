/**
 * Keeps this host's kernel as the mesh needs it: reads its state back, plans the changes and applies them. The kernel
 * forwards packets without this process. A new daemon changes only what differs.
 */

import { OPEN_GATE } from "../../shared/mesh/gate.ts";
import { TASK_LINK_PREFIX } from "../../shared/mesh/kernel-names.ts";
import { tunnelAddressOf } from "../../shared/mesh/mesh.ts";
import {
  type DatapathComponents,
  type DatapathInit,
  type DatapathParts,
  datapathParts,
} from "./apply/datapath-parts.ts";
import { HostKernel } from "./apply/host-kernel.ts";
import { KnownLinks } from "./apply/known-links.ts";
import type { Uplink } from "./audit/contradictions.ts";
import { KernelAudit } from "./audit/kernel-audit.ts";
import type { KernelEvent } from "./audit/kernel-events.ts";
import { reportedMTU } from "./desired/desired-network.ts";
import { EMPTY_STATE } from "./desired/kernel-state.ts";
import { type MeshView, overlayLinkKey } from "./desired/mesh-view.ts";
import type { InterfaceAddresses } from "./desired/publish-interfaces.ts";
import type { EncryptedTunnels } from "./encryption/encrypted-tunnels.ts";
import type { Forwarding } from "./firewalls/engine-firewall.ts";
import { removeOffload } from "./offload/offload.ts";
import type { Drift } from "./plan/drifts.ts";
import { plan, sizeOf } from "./plan/kernel-plan.ts";
import { KernelQueries } from "./trace/kernel-queries.ts";

/** The link of another program may have the same prefix, and a reset must not delete it. */
const OWN_TASK_LINK = new RegExp(`^${TASK_LINK_PREFIX}[0-9a-f]+$`);

export interface AppliedReport {
  readonly revision: number;
  /** Number of executed commands. 0 if the kernel had the state already. */
  readonly changes: number;
  /** The smallest MTU of the routes to the peers, or the smaller one from when a running task started. */
  readonly uplinkMTU: number;
  /** Whether the mesh has IPv6 on this host. */
  readonly ipv6: boolean;
  /** Problems of this host that Weft cannot repair, each as a sentence. */
  readonly problems: readonly string[];
  /** Addresses of the interfaces to which services limit their ports. */
  readonly interfaces: InterfaceAddresses;
  /** Rules that this host refuses and the mesh works without, each as a sentence. */
  readonly refused: readonly string[];
}

export class Datapath {
  /** The tunnels of encrypted networks. */
  readonly encryption: EncryptedTunnels;
  readonly #parts: DatapathParts;
  readonly #kernel: HostKernel;
  readonly #audit: KernelAudit;
  readonly queries: KernelQueries;
  readonly #links = new KnownLinks();
  #onLinks: () => void = () => {};
  #view: MeshView | undefined;
  /** Whether clients of reserved ports reach the mesh's rules. See gate.ts. */
  #isOpen = false;
  /** Interfaces that the view names. */
  #published: ReadonlySet<string> = new Set();

  constructor(components: DatapathComponents, init: DatapathInit = {}) {
    this.#parts = datapathParts(components, init);
    this.encryption = this.#parts.encryption;
    this.#kernel = new HostKernel(this.#parts);
    const mesh = () => ({ view: this.#view, isOpen: this.#isOpen });
    this.#audit = new KernelAudit(this.#parts, this.#kernel, mesh);
    this.queries = new KernelQueries(this.#parts, this.#kernel, mesh);
  }

  /** Reads Weft's part of the kernel's state, so that the first `apply` changes only what differs. */
  async adopt(): Promise<void> {
    await this.#parts.turns.take(() => this.#kernel.readBack());
  }

  /** Stops waiting for containers. The kernel's state stays. */
  async stop(): Promise<void> {
    this.#audit.stop();
    this.#parts.udp.cancelWaiting();
    await this.#parts.overlays.stop();
  }

  /** Resolves when the kernel has the view. The rules change in one transaction, and no packet is lost. */
  async apply(view: MeshView): Promise<AppliedReport> {
    const { firewalls, known, nft, turns } = this.#parts;
    return await turns.take(async () => {
      this.#view = view;
      this.#onLinks();
      this.#watchPublished(view);
      this.#parts.flows?.follow(view);
      // An Engine that has turned forwarding on since then has closed the firewall too.
      if (known.network === undefined || known.appliedFacts?.forwarding === false)
        await this.#kernel.readBack();
      if (!firewalls.isRepaired) await this.#kernel.repairFirewalls();
      if (!this.#isOpen) await this.#raiseLimits();
      const report = await this.#applyWithRetry(view);
      if (!this.#isOpen) await nft.run(OPEN_GATE);
      this.#isOpen = true;
      return report;
    });
  }

  /** Small clusters work without it, and `weft doctor` names a table that fills up. */
  async #raiseLimits(): Promise<void> {
    const { log, settings } = this.#parts;
    await settings.raiseLimits().catch((error: unknown) => {
      log.warn("the kernel's neighbour tables keep their low limits", { error });
    });
  }

  /** Removes everything of Weft's from the host: tables, links, routes and rules. Restores the host's settings. */
  async reset(): Promise<void> {
    const { encryption, executor, firewalls, known, nft, overlays, settings, turns } = this.#parts;
    await turns.take(async () => {
      turns.noteChange();
      const { state, links } = await this.#kernel.readBack();
      const taskLinks = [...links].filter((name) => OWN_TASK_LINK.test(name));
      removeOffload(links);
      await executor.clear(plan(state, EMPTY_STATE), taskLinks, [...state.endpoints.keys()]);
      await overlays.reset();
      await encryption.reset();
      await firewalls.reset();
      await settings.restore();
      await nft.run(OPEN_GATE);
      this.#isOpen = false;
      known.forget();
      this.#parts.udp.distrust();
      this.#view = undefined;
    });
  }

  /** Compares the kernel with the last view, repairs differences, and returns them. */
  async audit(): Promise<Drift[]> {
    try {
      return await this.#audit.run();
    } catch (error) {
      this.#parts.meters.applyFailures.add();
      throw error;
    }
  }

  /** Calls back when `apply` would report other addresses of interfaces, IPv6 on or off, or other refused rules. */
  watchHost(onChange: () => void): void {
    this.#audit.watchHost(onChange);
    this.#parts.sandboxes.watchProblems(onChange);
  }

  /** Whether a kernel setting differs from the applied one. Reads one file per setting, and none during a change. */
  haveSettingsDrifted(): boolean {
    return this.#audit.haveSettingsDrifted();
  }

  /**
   * Whether any of the kernel's events contradicts the applied state. Waits for a running change. UDP flows follow the
   * host's addresses at once, because a floating address causes no audit.
   */
  async isContradictedBy(events: readonly KernelEvent[]): Promise<boolean> {
    return await this.#parts.turns.take(async () => {
      await this.#parts.udp.noteRoutes(events.filter((event) => event.kind === "route"));
      const { uplink } = this;
      return uplink !== undefined && this.#audit.isContradictedBy(events, uplink);
    });
  }

  /** The host's link that the tunnel uses. Undefined before the first view. */
  get uplink(): Uplink | undefined {
    if (this.#view === undefined) return undefined;
    const { host, known } = this.#parts;
    const address = tunnelAddressOf(this.#view.self);
    const link = host.linkWith(known.appliedFacts?.localAddress ?? address);
    const isAnyLink = link === undefined && this.#view.nat !== undefined;
    return { address, link, isAnyLink, published: this.#published };
  }

  /**
   * Addresses of local tasks in the view whose link is missing. Addresses in overlay networks have the form of
   * `overlayLinkKey`. Cheap, because it is called often.
   */
  async lostAddresses(): Promise<readonly string[]> {
    const { localLinks = [], overlayLinks = [] } = this.#view ?? {};
    if (localLinks.length + overlayLinks.length === 0) return [];
    const { names } = this.#links;
    const isLost = ({ link }: { readonly link: string }) => !names.has(link);
    return [
      ...localLinks.filter(isLost).map(({ address }) => address),
      ...overlayLinks.filter(isLost).map(({ vni, address }) => overlayLinkKey(vni, address)),
    ];
  }

  /** A link was added, changed or deleted, so the links have to be listed again. */
  noteLinkEvent(): void {
    this.#links.noteEvent();
    this.#onLinks();
  }

  /** Calls back when the result of `lostAddresses` may have changed. */
  watchLinks(onChange: () => void): void {
    this.#onLinks = onChange;
  }

  /** As the last audit has found it. */
  get forwarding(): Forwarding {
    return this.#parts.firewalls.forwarding;
  }

  /** The number of events about links and their addresses so far. */
  get linkEvents(): number {
    return this.#links.events;
  }

  /** Events about an interface are ignored until a view names it. So the state is read back for a new name. */
  #watchPublished(view: MeshView): void {
    const { known } = this.#parts;
    const named = known.interfacesOf(view);
    if (![...named].every((name) => this.#published.has(name))) known.forget();
    this.#published = named;
  }

  /** Repeats a failed apply after reading back. Usually another program changed Weft's state, or a link disappeared. */
  async #applyWithRetry(view: MeshView): Promise<AppliedReport> {
    const { log, meters } = this.#parts;
    try {
      return await this.#applyOnce(view);
    } catch (error) {
      meters.applyFailures.add();
      await this.#kernel.readBack();
      const report = await this.#applyWhatIsAccepted(view);
      log.warn("applied after reading back", { error, revision: view.revision });
      return report;
    }
  }

  /** Repeats until the kernel accepts the transaction. Each attempt leaves out the rules that the kernel has refused so far. */
  async #applyWhatIsAccepted(view: MeshView): Promise<AppliedReport> {
    const { known, log } = this.#parts;
    for (;;) {
      try {
        return await this.#applyOnce(view);
      } catch (error) {
        if (!known.refused.note(error)) throw error;
        const { problems, minorEffects } = known.refused;
        const level = problems.length > 0 ? "error" : "warn";
        log[level]("rules are refused and left out", { problems, minorEffects });
        await this.#kernel.readBack();
      }
    }
  }

  async #applyOnce(view: MeshView): Promise<AppliedReport> {
    const { encryption, host, known, log, offload, overlays } = this.#parts;
    const { revision } = view;
    const facts = await this.#kernel.factsForApply(view);
    const on = { view, facts };
    const isOtherMTU = facts.uplinkMTU !== known.appliedFacts?.uplinkMTU;
    const { before, after } = known.changeTo(on);
    const changing = plan(before, after);
    await this.#kernel.execute(changing, on, after);
    if (isOtherMTU) await encryption.followMTU();
    offload.attach(on);
    const changes = sizeOf(changing) + (await overlays.apply(view, facts.localAddress));
    if (changes > 0) log.debug("applied", { revision, changes });
    return {
      revision,
      changes,
      uplinkMTU: reportedMTU(view, facts.uplinkMTU, host.taskMTU(facts)),
      ipv6: facts.ipv6 && view.subnet6 !== undefined,
      problems: host.problems(view, facts),
      interfaces: facts.interfaces,
      refused: [...known.refused.problems, ...this.#parts.sandboxes.problems],
    };
  }
}
