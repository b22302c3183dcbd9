/**
 * The leading manager's loop for cluster volumes. It creates and deletes volumes, and makes each one available to the
 * nodes whose tasks use it. A plugin that fails or hangs delays only its own volumes.
 */

import type { Clock, Timer } from "../../base/clock.ts";
import { messageOf, SystemError } from "../../base/errors.ts";
import type { NodeID, VolumeID } from "../../base/ids.ts";
import { Reconciler, type Startable } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/logger.ts";
import { isDownOrSuspected } from "../../shared/cluster/nodes/node-state.ts";
import type { PublishStatus, Volume } from "../../shared/cluster/objects.ts";
import { isSamePlugin } from "../../shared/cluster/plugin-names.ts";
import type { PluginSecrets } from "../../shared/plugins/csi-plugin.ts";
import type { Plugins } from "../../shared/plugins/plugins.ts";
import type { Change, Snapshot, Store, Transaction } from "../store/store.ts";
import {
  neededNodes,
  nextVolumeStep,
  plannedStatus,
  usesOf,
  type VolumeStep,
} from "./volume-plan.ts";

/** The capability of plugins that managers call. */
const CSI_CONTROLLER = "csicontroller";
/**
 * A volume for one node is taken from a node that has been down for this long, if another one needs it. The old node may
 * still write until then.
 */
export const LOST_AFTER_MS = 60_000;
const RETRY_MS = 1_000;
const RETRY_MS_MAX = 60_000;

export interface VolumeControllerComponents {
  readonly store: Store;
  readonly plugins: Plugins;
  readonly clock: Clock;
  readonly log: Logger;
}

/** A call that is under way, or a failed one that waits for its repetition. */
interface Job {
  failures: number;
  done?: Promise<void>;
  retry?: Timer;
}

export class VolumeController implements Startable {
  readonly #components: VolumeControllerComponents;
  readonly #log: Logger;
  readonly #loop: Reconciler;
  readonly #jobs = new Map<VolumeID, Job>();
  /** When nodes were first seen down, by the monotonic clock. */
  readonly #downSince = new Map<NodeID, number>();
  #timer: Timer | undefined;
  #isStopped = false;
  #unsubscribe = () => {};

  constructor(components: VolumeControllerComponents) {
    this.#components = components;
    this.#log = components.log.child("volumes");
    this.#loop = new Reconciler({
      clock: components.clock,
      pass: () => this.#pass(),
      onError: (error) => this.#log.error("volumes are not updated", { error }),
    });
  }

  start(): void {
    const { store } = this.#components;
    this.#unsubscribe = store.subscribe(({ changes }) => {
      if (store.view().list("volume").length > 0 && changes.some(concerns)) this.#loop.markDirty();
    });
    this.#loop.markDirty();
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#unsubscribe();
    this.#timer?.cancel();
    for (const { retry } of this.#jobs.values()) retry?.cancel();
    await this.#loop.stop();
    for (const { done } of this.#jobs.values()) await done;
  }

  async #pass(): Promise<void> {
    const { store } = this.#components;
    const view = store.view();
    if (view.list("volume").length === 0) return;
    this.#noteDownNodes(view);
    const volumes = await store.update((tx) => {
      const needed = neededNodes(tx);
      const isLost = (nodeID: NodeID) => this.#isLost(nodeID);
      for (const volume of tx.list("volume")) {
        const uses = usesOf(tx, volume, needed.get(volume.id) ?? new Set(), isLost);
        putStatus(tx, volume, plannedStatus(volume, uses));
      }
      return tx.list("volume");
    });
    for (const volume of volumes) this.#startStep(volume);
  }

  #noteDownNodes(view: Snapshot): void {
    const { clock } = this.#components;
    const down = view.list("node").filter(isDownOrSuspected);
    const ids = new Set<NodeID>(down.map(({ id }) => id));
    for (const id of this.#downSince.keys()) if (!ids.has(id)) this.#downSince.delete(id);
    const now = clock.monotonic();
    for (const id of ids) if (!this.#downSince.has(id)) this.#downSince.set(id, now);
    const waits = [...this.#downSince.values()]
      .map((since) => since + LOST_AFTER_MS - now)
      .filter((waitMs) => waitMs > 0);
    this.#timer?.cancel();
    if (waits.length === 0) return;
    this.#timer = clock.timer("lost volumes", Math.min(...waits), () => this.#loop.markDirty());
  }

  #isLost(nodeID: NodeID): boolean {
    const since = this.#downSince.get(nodeID);
    return since !== undefined && this.#components.clock.monotonic() - since >= LOST_AFTER_MS;
  }

  /** Starts the volume's next call, unless one is under way or waits. */
  #startStep(volume: Volume): void {
    const step = nextVolumeStep(volume);
    if (step === undefined || this.#isStopped) return;
    const job = this.#jobs.get(volume.id) ?? { failures: 0 };
    if (job.done !== undefined || job.retry !== undefined) return;
    this.#jobs.set(volume.id, job);
    job.done = this.#run(volume, step, job);
  }

  async #run(volume: Volume, step: VolumeStep, job: Job): Promise<void> {
    const { store, clock } = this.#components;
    try {
      const write = await this.#call(volume, step);
      await store.update((tx) => {
        const current = tx.get("volume", volume.id);
        if (current !== undefined) write(tx, withoutProblem(current));
      });
      this.#jobs.delete(volume.id);
    } catch (error) {
      const problem = `cannot be ${PARTICIPLES[step.kind]}: ${messageOf(error)}`;
      this.#log.warn("a volume's plugin fails", {
        volume: volume.spec.name,
        step: step.kind,
        error,
      });
      await this.#writeProblem(volume.id, problem);
      const delayMs = Math.min(RETRY_MS_MAX, RETRY_MS * 2 ** job.failures);
      job.failures += 1;
      delete job.done;
      if (this.#isStopped) return;
      job.retry = clock.timer("volume", delayMs, () => {
        delete job.retry;
        this.#loop.markDirty();
      });
      return;
    }
    this.#loop.markDirty();
  }

  async #writeProblem(id: VolumeID, problem: string): Promise<void> {
    const written = this.#components.store.update((tx) => {
      const current = tx.get("volume", id);
      if (current !== undefined) tx.put("volume", { ...current, problem });
    });
    // This manager may not lead any more.
    await written.catch((error: unknown) => this.#log.debug("a problem is not stored", { error }));
  }

  /** Calls the plugin. Resolves with the function that stores the result. */
  async #call(
    volume: Volume,
    step: VolumeStep,
  ): Promise<(tx: Transaction, current: Volume) => void> {
    const { store, plugins } = this.#components;
    const { spec, info } = volume;
    // Loaded on demand: most clusters have no such volumes.
    const { ControllerPlugin } = await import("../../shared/plugins/csi-plugin.ts");
    const plugin = new ControllerPlugin(await plugins.locate(spec.driver.name, CSI_CONTROLLER));
    const secrets = secretsOf(store.view(), volume);
    if (info === undefined || step.kind === "create") {
      const created = await plugin.create(spec, secrets);
      return (tx, current) => tx.put("volume", { ...current, info: created });
    }
    if (step.kind === "delete") {
      await plugin.delete(info, secrets);
      return (tx, { id }) => tx.delete("volume", id);
    }
    const { nodeID } = step;
    const known = nodeInPlugin(store.view(), nodeID, spec.driver.name);
    if (step.kind === "unpublish") {
      const stored = volume.publishStatus?.find((each) => each.nodeID === nodeID)?.pluginNodeID;
      const from = stored ?? known ?? "";
      // Without a node's ID, the plugin takes the volume from all nodes (CSI, ControllerUnpublishVolumeRequest).
      if (from !== "" || otherStatuses(volume, nodeID).length === 0) {
        await plugin.unpublish(info, from, secrets);
      } else this.#log.warn("a volume may stay attached to a node", { volume: spec.name, nodeID });
      return (tx, current) => putStatus(tx, current, otherStatuses(current, nodeID));
    }
    if (known === undefined) throw new SystemError(`node ${nodeID} does not have the plugin`);
    const target = { nodeID: known, accessMode: spec.accessMode };
    const context = await plugin.publish(info, target, secrets);
    const publishContext = Object.keys(context).length === 0 ? {} : { publishContext: context };
    const published: PublishStatus = {
      nodeID,
      state: "published",
      pluginNodeID: known,
      ...publishContext,
    };
    return (tx, current) => putStatus(tx, current, [...otherStatuses(current, nodeID), published]);
  }
}

const PARTICIPLES = {
  create: "created",
  delete: "deleted",
  publish: "made available to a node",
  unpublish: "taken from a node",
} as const satisfies Readonly<Record<VolumeStep["kind"], string>>;

/** Whether a change may need a call: of a volume, of a task with one, or of a node that has mounted or unmounted one. */
function concerns(change: Change): boolean {
  if (change.kind === "volume") return true;
  if (change.kind === "task") return change.object.volumes !== undefined;
  return change.kind === "node";
}

function putStatus(tx: Transaction, volume: Volume, status: readonly PublishStatus[]): void {
  const { publishStatus: _before, ...rest } = volume;
  tx.put("volume", status.length === 0 ? rest : { ...rest, publishStatus: status });
}

function otherStatuses({ publishStatus = [] }: Volume, nodeID: NodeID): readonly PublishStatus[] {
  return publishStatus.filter((status) => status.nodeID !== nodeID);
}

function withoutProblem(volume: Volume): Volume {
  const { problem: _problem, ...rest } = volume;
  return rest;
}

/** The plugin's own ID of a node. */
function nodeInPlugin(snapshot: Snapshot, nodeID: NodeID, driver: string): string | undefined {
  const infos = snapshot.get("node", nodeID)?.description?.csi ?? [];
  return infos.find(({ pluginName }) => isSamePlugin(pluginName, driver))?.nodeID;
}

function secretsOf(snapshot: Snapshot, { spec }: Volume): PluginSecrets {
  const found = (spec.secrets ?? []).flatMap(({ key, secret }) => {
    const data = snapshot.get("secret", secret)?.spec.data;
    return data === undefined ? [] : [[key, Buffer.from(data, "base64").toString("utf8")]];
  });
  return Object.fromEntries(found) as PluginSecrets;
}
