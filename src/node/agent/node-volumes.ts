/**
 * This node's cluster volumes. Each is mounted before the first task needs it, and unmounted after the last one has
 * ended. Managers take a volume back only when the node's description does not list it any more. So the node lists it
 * and writes it to a file before its plugin gets the first call.
 */
import { mkdir, readFile } from "node:fs/promises";
import { join } from "node:path";
import type { Clock } from "../../base/clock.ts";
import { type FileFormat, formatFields, readFormatted } from "../../base/disk/file-format.ts";
import { removeFile, replaceFile } from "../../base/disk/files.ts";
import { isTemporary, messageOf, SystemError, UnavailableError } from "../../base/errors.ts";
import { Reconciler } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/logger.ts";
import { Serial } from "../../base/serial.ts";
import { isTerminal, type Task } from "../../shared/cluster/objects.ts";
import type { NodePlugin, PluginSecrets } from "../../shared/plugins/csi-plugin.ts";
import type { Plugins } from "../../shared/plugins/plugins.ts";
import type {
  Payloads,
  TaskAssignment,
  VolumeAssignment,
} from "../../shared/protocol/assignment.ts";
import { type FactsOf, type NodeFacts, statusOf } from "./facts.ts";

/** The capability of plugins that nodes call, and the type under which the node's description lists them. */
export const CSI_NODE = "csinode";
const FORMAT: FileFormat = { current: 1, since: "0.2.0", migrations: [] };
/** A plugin that fails is called again after this. */
const RETRY_MS = 5_000;
/** The plugin's answer while an earlier call for the volume has not ended. */
const CALL_UNDER_WAY = /code = Aborted/;

/** The values that a plugin needs to unmount a volume. */
type MountedVolume = Pick<VolumeAssignment, "id" | "volumeID" | "driver">;

export interface NodeVolumesComponents {
  readonly facts: FactsOf<"NodeVolumes">;
  readonly plugins: Plugins;
  readonly clock: Clock;
  readonly log: Logger;
}

export class NodeVolumes {
  readonly #components: NodeVolumesComponents;
  readonly #path: string;
  readonly #unmounting: Reconciler;
  readonly #describing: Reconciler;
  /** By ID. Also those that may be mounted. */
  readonly #mounted = new Map<string, MountedVolume>();
  /** One call at a time for each volume. */
  readonly #calls = new Map<string, Serial>();
  readonly #writes = new Serial();
  #payloads: Payloads | undefined;

  /** `directory`: the agent's, for the list of mounted volumes. */
  constructor(components: NodeVolumesComponents, directory: string) {
    const { facts, clock, log } = components;
    this.#components = components;
    this.#path = join(directory, "volumes.json");
    this.#unmounting = new Reconciler({
      pass: () => this.#unmountUnused(),
      onError: (error) => log.warn("a cluster volume is not unmounted yet", { error }),
      clock,
      retryMs: RETRY_MS,
    });
    this.#describing = new Reconciler({
      pass: () => this.#describe(),
      onError: (error) => log.warn("a CSI plugin does not describe this node", { error }),
      clock,
      retryMs: RETRY_MS,
    });
    facts.watch(["assigned", "tasks"], () => {
      if (this.#mounted.size > 0) this.#unmounting.markDirty();
    });
    facts.watch(["engineDescription"], () => this.#describing.markDirty());
  }

  /** Reads the volumes that the last daemon has mounted. */
  async start(): Promise<void> {
    const { log } = this.#components;
    try {
      const text = await readFile(this.#path, "utf8");
      const { volumes } = readFormatted(this.#path, text, FORMAT) as {
        readonly volumes: readonly MountedVolume[];
      };
      for (const volume of volumes) this.#mounted.set(volume.id, volume);
      this.#publish();
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === "ENOENT") return;
      log.warn("the list of mounted volumes cannot be read", { path: this.#path, error });
    }
  }

  async stop(): Promise<void> {
    await this.#describing.stop();
    await this.#unmounting.stop();
  }

  async idle(): Promise<void> {
    await this.#describing.idle();
    await this.#unmounting.idle();
  }

  /** Secrets for the plugins, from a manager. */
  setPayloads(payloads: Payloads): void {
    this.#payloads = payloads;
  }

  /** Mounts the task's volumes. Resolves with their paths on this host, by the path in the container. */
  async provide({ task, volumes = [] }: TaskAssignment): Promise<ReadonlyMap<string, string>> {
    const paths = new Map<string, string>();
    for (const { id, source, target } of task.volumes ?? []) {
      const volume = volumes.find((each) => each.id === id);
      if (volume === undefined) {
        throw new UnavailableError(`volume ${source} is not available to this node yet`);
      }
      paths.set(target, await this.#callsOf(id).run(() => this.#mount(volume, source)));
    }
    return paths;
  }

  /** A permanent failure rejects the task, whose successor may get another node. */
  async #mount(volume: VolumeAssignment, source: string): Promise<string> {
    const { id, volumeID, driver } = volume;
    if (!this.#mounted.has(id)) {
      this.#mounted.set(id, { id, volumeID, driver });
      this.#publish();
      await this.#write();
    }
    try {
      const secrets = this.#secretsOf(volume);
      const plugin = await this.#pluginOf(driver);
      return await plugin.mount(volume, secrets, async (path) => {
        await mkdir(path, { recursive: true });
      });
    } catch (cause) {
      const why = `volume ${source} cannot be mounted: ${messageOf(cause)}`;
      const isPassing = isTemporary(cause) || CALL_UNDER_WAY.test(why);
      throw new (isPassing ? UnavailableError : SystemError)(why, { cause });
    }
  }

  #secretsOf({ secrets = [] }: VolumeAssignment): PluginSecrets {
    return Object.fromEntries(
      secrets.map(({ key, secret }) => {
        const data = this.#payloads?.secrets.get(secret);
        if (data === undefined) throw new UnavailableError(`secret ${key} is not known here yet`);
        return [key, Buffer.from(data).toString("utf8")];
      }),
    );
  }

  async #unmountUnused(): Promise<void> {
    const failures: unknown[] = [];
    for (const volume of [...this.#mounted.values()]) {
      if (isUsed(this.#components.facts.now, volume.id)) continue;
      await this.#callsOf(volume.id)
        .run(() => this.#unmount(volume))
        .catch((error: unknown) => failures.push(error));
    }
    if (failures.length > 0) throw failures[0];
  }

  async #unmount(volume: MountedVolume): Promise<void> {
    // A new task may have got the volume meanwhile.
    if (isUsed(this.#components.facts.now, volume.id)) return;
    const plugin = await this.#pluginOf(volume.driver);
    await plugin.unmount(volume);
    this.#mounted.delete(volume.id);
    await this.#write();
    this.#publish();
  }

  async #describe(): Promise<void> {
    const { facts } = this.#components;
    const installed = facts.now.engineDescription?.engine.plugins ?? [];
    const names = installed.filter(({ type }) => type === CSI_NODE).map(({ name }) => name);
    const infos = await Promise.allSettled(
      names.map(async (name) => (await this.#pluginOf(name)).info(name)),
    );
    const known = infos.flatMap((info) => (info.status === "fulfilled" ? [info.value] : []));
    if (JSON.stringify(known) !== JSON.stringify(facts.now.csi)) facts.set("csi", known);
    const failed = infos.find((info) => info.status === "rejected");
    if (failed !== undefined) throw failed.reason;
  }

  async #pluginOf(name: string): Promise<NodePlugin> {
    // Loaded on demand: most nodes have no such plugin.
    const { NodePlugin } = await import("../../shared/plugins/csi-plugin.ts");
    return new NodePlugin(await this.#components.plugins.locate(name, CSI_NODE));
  }

  #callsOf(volumeID: string): Serial {
    const calls = this.#calls.get(volumeID) ?? new Serial();
    this.#calls.set(volumeID, calls);
    return calls;
  }

  #publish(): void {
    this.#components.facts.set("volumes", [...this.#mounted.keys()].sort());
  }

  #write(): Promise<void> {
    return this.#writes.run(async () => {
      const volumes = [...this.#mounted.values()];
      if (volumes.length === 0) return removeFile(this.#path);
      return replaceFile(this.#path, JSON.stringify({ ...formatFields(FORMAT), volumes }));
    });
  }
}

/** Whether a task needs the volume, or a manager may still assign one. */
function isUsed(facts: NodeFacts, volumeID: string): boolean {
  const { assigned, tasks } = facts;
  if (!assigned.isCurrent) return true;
  const uses = (task: Task) => task.volumes?.some(({ id }) => id === volumeID) === true;
  const isLive = (task: Task) => !isTerminal((statusOf(facts, task.id) ?? task.status).state);
  return (
    assigned.tasks.some(({ task }) => uses(task) && isLive(task)) ||
    [...tasks.values()].some(({ task, isAssigned }) => !isAssigned && uses(task))
  );
}
