/** One host of the operator, with the rows on its disks. */
import assert from "node:assert/strict";
import type { Program } from "../cluster/edges/programs.ts";
import type { SimNode } from "../cluster/node.ts";

export const VOLUME = "pgdata";
/** The mount point of the data disk, if the volume or the service binds it. Otherwise that disk has the Engine's data root. */
export const DEVICE = `/mnt/${VOLUME}`;

export interface Row {
  /** The row belongs to a second replica. A user who shrinks the service gives it up. */
  isOfAddedReplica: boolean;
}

/** The data disk at one moment. */
export interface DataDisk {
  readonly rows: ReadonlySet<Row>;
  /** Gives the host this content. The host must be off. */
  readonly putBack: () => void;
}

export class SiteHost {
  readonly node: SimNode;
  readonly name: string;
  /** The rows in the copy that the Engine has. */
  rows = new Set<Row>();
  /** The data disk, while the host runs without it. */
  unmounted: DataDisk | undefined;
  snapshot: { readonly putStateBack: () => void; readonly disk: DataDisk } | undefined;
  /** The rows in the last archive of its volume. */
  archive: ReadonlySet<Row> | undefined;
  /** The host has lost its record of the rows on its disk, and no database has started there since. */
  lacksRecord = false;
  /** The service has the named volume, the same with the data disk as its device, or a bind mount of that disk. */
  storage: "volume" | "device" | "path" = "volume";
  /** The content of the mount point itself, which the disk hides. */
  #below: DataDisk | undefined;
  readonly emptyDisk: DataDisk = {
    rows: new Set(),
    putBack: () => {
      const { engine } = this.node;
      this.rows = new Set();
      if (this.isBound) this.#mountAtDevice(engine.directories.newDisk());
      else engine.replaceDataRoot();
      engine.losePower();
    },
  };

  constructor(node: SimNode) {
    this.node = node;
    this.name = node.name;
  }

  get isBound(): boolean {
    return this.storage !== "volume";
  }

  /** The mount's source. */
  get source(): string {
    return this.storage === "path" ? DEVICE : VOLUME;
  }

  /** The database's programs. The other ones belong to `weft volume move`. */
  get databases(): readonly Program[] {
    return [...this.node.engine.programs.values()].filter(({ service }) => isDatabase(service));
  }

  get isRunning(): boolean {
    return this.node.daemon !== undefined;
  }

  has(row: Row): boolean {
    return this.rows.has(row) || this.unmounted?.rows.has(row) === true;
  }

  createVolume(): void {
    if (this.storage !== "path")
      this.node.engine.createVolume(VOLUME, this.isBound ? DEVICE : undefined);
  }

  /** Replaces the volume's files, as `tar` and `rsync` do. */
  fill(rows: ReadonlySet<Row>): void {
    this.createVolume();
    this.rows = new Set(rows);
    this.node.engine.setFiles(this.source, rows.size > 0);
  }

  saveDisk(): DataDisk {
    const { engine } = this.node;
    const [rows, device] = [new Set(this.rows), engine.directories.look(DEVICE)];
    const putFilesBack = this.isBound
      ? () => this.#mountAtDevice(device ?? assert.fail())
      : engine.saveDataRoot();
    const putBack = () => {
      this.rows = new Set(rows);
      putFilesBack();
      engine.losePower();
    };
    return { rows, putBack };
  }

  unmount(): void {
    this.unmounted = this.saveDisk();
    if (!this.isBound) return (this.#below ?? this.emptyDisk).putBack();
    this.node.engine.directories.unmount(DEVICE);
    this.rows = new Set(this.#below?.rows);
  }

  mount(disk: DataDisk): void {
    if (this.unmounted !== undefined) this.#below = this.saveDisk();
    this.unmounted = undefined;
    disk.putBack();
  }

  /** Copies all files to a new disk. An old data root stays below its mount point. */
  moveToNewDisk(): void {
    const { engine } = this.node;
    const [old, containers] = [this.saveDisk(), Array.from(engine.containers)];
    const hasVolume = engine.hasVolume(VOLUME);
    if (!this.isBound) this.#below = old;
    this.emptyDisk.putBack();
    for (const [id, container] of containers) engine.containers.set(id, container);
    if (hasVolume || this.isBound) this.fill(old.rows);
  }

  /** A new system, which does not mount the data disk yet. */
  reinstall(): void {
    const { engine } = this.node;
    this.#below = undefined;
    this.unmount();
    if (!this.isBound) return;
    engine.replaceDataRoot();
    engine.directories.make(DEVICE);
  }

  #mountAtDevice(disk: Parameters<SimNode["engine"]["directories"]["mount"]>[1]): void {
    const { directories } = this.node.engine;
    directories.unmount(DEVICE);
    directories.mount(DEVICE, disk);
  }
}

export function isDatabase(service: string): boolean {
  return !service.startsWith("weft-move-");
}
