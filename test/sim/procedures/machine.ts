/** One host as its administrator works on it: its power, its Engine's volumes, and the rows in them. */
import assert from "node:assert/strict";
import { COPY_RECORDS_FILE } from "../../../src/node/agent/copy-recorder.ts";
import type { Cluster } from "../cluster/cluster.ts";
import { cloneOf, takeSnapshot } from "../cluster/managers/snapshots.ts";
import { DATA_DIR, type SimNode } from "../cluster/node.ts";

export type Rows = ReadonlySet<symbol>;

/** An administrator needs this long between two commands. */
const TYPING_MS = 3_000;
const OFF_MS = 20_000;

export class Machine {
  readonly node: SimNode;
  readonly #cluster: Cluster;
  #rows = new Map<string, Set<symbol>>();

  constructor(cluster: Cluster, node: SimNode) {
    this.#cluster = cluster;
    this.node = node;
  }

  rowsIn(volume: string): Set<symbol> {
    const rows = this.#rows.get(volume) ?? new Set();
    this.#rows.set(volume, rows);
    return rows;
  }

  tar(volume: string): Rows {
    assert.ok(this.rowsIn(volume).size > 0, `${volume} on ${this.node.name} has no rows`);
    return new Set(this.rowsIn(volume));
  }

  /** Makes a directory for a path. */
  createVolume(volume: string): Promise<void> {
    if (volume.startsWith("/"))
      return this.#type(`mkdir ${volume}`, () => this.#engine.directories.make(volume));
    return this.#type(`docker volume create ${volume}`, () => this.#engine.createVolume(volume));
  }

  /** Empties the volume, or creates it, and unpacks the archive. */
  async untar(volume: string, archive: Rows): Promise<void> {
    await this.createVolume(volume);
    await this.#type(`rm -r in ${volume}`, () => this.fill(volume, new Set()));
    await this.#type(`tar x in ${volume}`, () => this.fill(volume, archive));
  }

  /** Removes the containers of ended tasks first, as a prune does. */
  removeVolume(volume: string): Promise<void> {
    return this.#type(`docker volume rm ${volume}`, async () => {
      for (const [id, { config, state }] of Array.from(this.#engine.containers)) {
        if (!config.mounts.some(({ source }) => source === volume)) continue;
        assert.notEqual(state.phase, "running", `${config.name} uses ${volume}`);
        await this.#engine.remove(id);
      }
      this.#engine.removeVolume(volume);
      this.#rows.delete(volume);
    });
  }

  async shutDown(): Promise<void> {
    this.#cluster.note(`poweroff on ${this.node.name}`);
    await this.node.stopDaemon({ isHostStopping: true });
    this.node.powerOff();
    await this.#cluster.world.sleep(OFF_MS);
  }

  async reboot(meanwhile?: () => void): Promise<void> {
    await this.shutDown();
    meanwhile?.();
    this.node.powerOn();
    await this.#cluster.world.sleep(OFF_MS);
  }

  /** Returns the function that gives the host both its disks back. The host must be off then. */
  snapshot(): () => void {
    const [putStateBack, putRootBack] = [takeSnapshot(this.node), this.#engine.saveDataRoot()];
    const rows = this.#copyOfRows();
    return () => {
      putStateBack();
      putRootBack();
      this.#engine.losePower();
      this.#rows = rows;
    };
  }

  /** `rsync -a` to a larger disk, and `data-root` in the Engine's settings. Each directory gets another inode. */
  moveDataRoot(): Promise<void> {
    return this.reboot(() => {
      const [rows, containers] = [this.#rows, Array.from(this.#engine.containers)];
      this.#engine.replaceDataRoot();
      for (const [id, container] of containers) this.#engine.containers.set(id, container);
      this.#takeVolumes(rows);
    });
  }

  /** A copy of the virtual machine, after `weft reset --force`. */
  resetClone(): Machine {
    const clone = new Machine(this.#cluster, cloneOf(this.#cluster, this.node));
    const files = clone.node.host.disk.filesAt(DATA_DIR);
    for (const name of files.readdir(DATA_DIR).filter((each) => each !== COPY_RECORDS_FILE))
      files.rm(`${DATA_DIR}/${name}`, { recursive: true });
    // A fake Engine numbers its volumes, so they get the identities of the originals.
    clone.#takeVolumes(this.#rows);
    clone.node.powerOn();
    return clone;
  }

  get #engine() {
    return this.node.engine;
  }

  #copyOfRows(): Map<string, Set<symbol>> {
    return new Map(Array.from(this.#rows, ([volume, rows]) => [volume, new Set(rows)]));
  }

  #takeVolumes(volumes: ReadonlyMap<string, Rows>): void {
    for (const [volume, rows] of Array.from(volumes)) {
      this.#engine.createVolume(volume);
      this.fill(volume, rows);
    }
  }

  fill(volume: string, rows: Rows): void {
    this.#rows.set(volume, new Set(rows));
    this.#engine.setFiles(volume, rows.size > 0);
  }

  async #type(line: string, work: () => unknown): Promise<void> {
    this.#cluster.note(`${line} on ${this.node.name}`);
    await this.node.services.call(async () => void (await work()));
    await this.#cluster.world.sleep(TYPING_MS);
  }
}
