/** Compares the kernel with the view that was applied, and repairs differences. `auditor.ts` decides when. */
import { isDeepStrictEqual } from "node:util";
import { Serial } from "../../../base/serial.ts";
import { readSysctl, readSysctls } from "../../../kernel/system/sysctl.ts";
import { OPEN_GATE } from "../../../shared/mesh/gate.ts";
import { TABLE, TABLE_NAME } from "../../../shared/mesh/kernel-names.ts";
import type { DatapathParts } from "../apply/datapath-parts.ts";
import { type HostKernel, type HostReadings, type KeptMesh } from "../apply/host-kernel.ts";
import type { KernelReading } from "../apply/read-back.ts";
import type { KernelState } from "../desired/kernel-state.ts";
import { EMPTY_NETWORK } from "../desired/network-state.ts";
import { PolledSettings } from "../host/polled-settings.ts";
import { type Drift, driftsOf } from "../plan/drifts.ts";
import { type Plan, plan } from "../plan/kernel-plan.ts";
import type { ViewOnHost } from "../plan/narrow-views.ts";
import { contradicts, type Uplink } from "./contradictions.ts";
import { DriftLog } from "./drift-log.ts";
import { deviceOf, type KernelEvent } from "./kernel-events.ts";

/** Differences between the kernel and the view. */
interface Comparison {
  readonly repairs: Plan;
  /** The repairs that the host's own changes do not explain. */
  readonly damage: Plan;
  readonly wanted: KernelState;
}

export class KernelAudit {
  readonly #parts: DatapathParts;
  readonly #kernel: HostKernel;
  readonly #driftLog: DriftLog;
  readonly #settings = new PolledSettings();
  readonly #audits = new Serial();
  readonly #mesh: () => KeptMesh;
  #onHostChange: () => void = () => {};

  constructor(parts: DatapathParts, kernel: HostKernel, mesh: () => KeptMesh) {
    this.#parts = parts;
    this.#kernel = kernel;
    this.#mesh = mesh;
    this.#driftLog = new DriftLog(parts);
    parts.sandboxes.watchDrift((drifts) => this.#noteDamage(drifts));
  }

  /** Calls back when an audit finds other addresses on interfaces that the view names, another MTU, or IPv6 turned on or off. */
  watchHost(onChange: () => void): void {
    this.#onHostChange = onChange;
  }

  stop(): void {
    this.#settings.close();
  }

  /** Whether a setting without events differs from the applied one. Reads a few files, and none during a change. */
  haveSettingsDrifted(): boolean {
    const { known, firewalls } = this.#parts;
    if (known.network === undefined || this.#mesh().view === undefined) return false;
    return firewalls.mayHaveDrifted() || this.#settings.poll(known.network.sysctls);
  }

  /** Needs a turn. After a failed change nothing counts as applied. */
  isContradictedBy(events: readonly KernelEvent[], uplink: Uplink): boolean {
    const { host, known, overlays, transactions } = this.#parts;
    const { view } = this.#mesh();
    if (view === undefined) return false;
    const applied = {
      view,
      network: known.network ?? EMPTY_NETWORK,
      overlays: overlays.appliedAt(new Set(events.map(deviceOf))),
      uplink,
      interfaces: known.appliedFacts?.interfaces,
      readSetting: readSysctl,
    };
    const isContradicted = events.some((event) =>
      event.kind === "rules" ? !transactions.has(event.generation) : contradicts(event, applied),
    );
    if (isContradicted || known.appliedFacts === undefined) return isContradicted;
    const ofNetwork = events.filter((event) => event.kind !== "rules");
    return host.isOtherMTU(ofNetwork, known.appliedFacts.uplinkMTU);
  }

  /** Returns the repaired differences. Audits run one at a time, because each makes the readings of the others obsolete. */
  run(): Promise<Drift[]> {
    return this.#audits.run(() => this.#run());
  }

  async #run(): Promise<Drift[]> {
    const { log, turns } = this.#parts;
    if (this.#mesh().view === undefined) return [];
    const woken = await this.#wakeTable();
    const repaired = await turns.readThen(
      () => this.#kernel.read(),
      async (readings) => {
        try {
          return await this.#auditOnce(readings);
        } catch (error) {
          // The other program may have been in the middle of its changes. Read once more.
          log.debug("the repair failed, reading the state back", { error });
          return await this.#auditOnce(await this.#kernel.read());
        }
      },
    );
    return [...woken, ...repaired];
  }

  /** Runs before the reading, because nftables 1.0.6 may list a dormant table as invalid JSON. */
  async #wakeTable(): Promise<Drift[]> {
    const { nft, turns } = this.#parts;
    if (!nft.isDormant(TABLE_NAME)) return [];
    await turns.take(() => nft.run(`add table ${TABLE}\n`));
    return this.#note([{ text: `table ${TABLE} was dormant` }]);
  }

  async #auditOnce(readings: HostReadings): Promise<Drift[]> {
    const { encryption, host, nft, offload, overlays } = this.#parts;
    const { view } = this.#mesh();
    if (view === undefined) return [];
    const reading = this.#kernel.use(readings);
    const on = {
      view,
      facts: await this.#kernel.facts(view, reading.state.network, reading.links),
    };
    const isOtherHost = this.#isOtherHost(on);
    const { repairs, damage, wanted } = this.#compare(reading, on);
    const drifts = [...driftsOf(damage), ...(await this.#kernel.repairFirewalls())];
    await this.#kernel.execute(repairs, on, wanted);
    await this.#parts.udp.checkAddresses();
    // The rules may have been deleted, and a new keeper may have closed the gate in the meantime.
    if (drifts.length > 0) await nft.run(OPEN_GATE);
    drifts.push(...offload.repair(on));
    if (isOtherHost) this.#onHostChange();
    drifts.push(...(await overlays.audit(view, on.facts.localAddress, readings.overlays)));
    drifts.push(...(await encryption.audit()));
    const noted = this.#note(drifts);
    host.reportHostProblems(view, on.facts);
    return noted;
  }

  /** Counts and logs the differences. Returns those that are damage. */
  #note(drifts: Drift[]): Drift[] {
    // State that this host never had is not damage. After a boot, its address may appear late.
    const damage = this.#mesh().isOpen ? drifts : [];
    this.#parts.meters.audits.add();
    this.#noteDamage(damage);
    return damage;
  }

  #noteDamage(drifts: readonly Drift[]): void {
    this.#parts.meters.repairs.add(drifts.length);
    this.#driftLog.add(drifts);
  }

  #isOtherHost({ facts }: ViewOnHost): boolean {
    const was = this.#parts.known.appliedFacts ?? facts;
    const isOtherLink = was.ipv6 !== facts.ipv6 || was.uplinkMTU !== facts.uplinkMTU;
    return isOtherLink || !isDeepStrictEqual(was.interfaces, facts.interfaces);
  }

  #compare(reading: KernelReading, on: ViewOnHost): Comparison {
    const { known } = this.#parts;
    const wanted = known.desired(on);
    const sysctls = readSysctls(wanted.network.sysctls.keys());
    const actual = { ...reading.state, network: { ...reading.state.network, sysctls } };
    const repairs = plan(actual, wanted);
    const facts = this.#factsBefore(on);
    const damage = isDeepStrictEqual(facts, on.facts)
      ? repairs
      : plan(actual, known.desired({ view: on.view, facts }));
    return { repairs, damage, wanted };
  }

  /** Changes that follow the host's addresses, bridges, routing rules, users or firewall are not damage. */
  #factsBefore({ facts }: ViewOnHost): ViewOnHost["facts"] {
    const {
      forwarding,
      interfaces,
      dropsInput6,
      innerBridges,
      isOurForwarding4,
      proxyUID,
      mayJump,
      replyPriority,
    } = this.#parts.known.appliedFacts ?? facts;
    return {
      ...facts,
      forwarding,
      interfaces,
      dropsInput6,
      innerBridges,
      isOurForwarding4,
      proxyUID,
      mayJump,
      replyPriority,
    };
  }
}
