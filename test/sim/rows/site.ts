/** One operator's installation: three hosts, a stack file with a database, and the rows on the hosts' disks. */
import assert from "node:assert/strict";
import type { Random } from "../../../src/base/random.ts";
import type { Cluster } from "../cluster/cluster.ts";
import type { Program } from "../cluster/edges/programs.ts";
import type { SimNode } from "../cluster/node.ts";
import type { Inspected } from "../cluster/operations/operation.ts";
import type { ServiceSpec } from "../cluster/operations/specs.ts";
import type { Stage } from "../cluster/run.ts";

export const VOLUME = "pgdata";
export const POLICIES = ["stay", "leave"] as const;
export const MODES = ["replicated", "global"] as const;

export interface Setting {
  readonly policy: (typeof POLICIES)[number];
  readonly mode: (typeof MODES)[number];
}

export interface Row {
  /** The row belongs to a second replica. A user who shrinks the service gives it up. */
  readonly isOfAddedReplica: boolean;
}

/** The Engine's data root at one moment. */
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
  readonly emptyDisk: DataDisk = {
    rows: new Set(),
    putBack: () => {
      this.rows = new Set();
      this.node.engine.replaceDataRoot();
      this.node.engine.losePower();
    },
  };

  constructor(node: SimNode) {
    this.node = node;
    this.name = node.name;
  }

  /** The database's programs. The other ones belong to `weft volume move`. */
  get databases(): readonly Program[] {
    return [...this.node.engine.programs.values()].filter(({ service }) => isDatabase(service));
  }

  has(row: Row): boolean {
    return this.rows.has(row) || this.unmounted?.rows.has(row) === true;
  }

  saveDisk(): DataDisk {
    const [rows, putRootBack] = [new Set(this.rows), this.node.engine.saveDataRoot()];
    const putBack = () => {
      this.rows = new Set(rows);
      putRootBack();
      this.node.engine.losePower();
    };
    return { rows, putBack };
  }
}

export class Site {
  readonly cluster: Cluster;
  readonly random: Random;
  readonly setting: Setting;
  readonly hosts: readonly SiteHost[];
  /** The manager on which the operator types. */
  manager: SiteHost;
  areAllManagers = false;
  /** The names in the stack file. It gives the volume a fixed name. */
  readonly file = { stack: "shop", service: "db" };
  /** Gives the manager's host the files of the last backup. */
  backup: (() => void) | undefined;
  /** Whether a second replica may run. */
  hasGrown = false;
  /** The acknowledged rows that the user has not given up. */
  readonly owed = new Set<Row>();
  /** Programs on a copy that the user has given up. Their last rows are given up with it. */
  readonly abandoned = new WeakSet<Program>();

  constructor({ cluster, random }: Stage, setting: Setting) {
    this.cluster = cluster;
    this.random = random;
    this.setting = setting;
    this.hosts = cluster.nodes.map((node) => new SiteHost(node));
    this.manager = this.host("n1");
  }

  get serviceName(): string {
    return `${this.file.stack}_${this.file.service}`;
  }

  host(name: string): SiteHost {
    return this.hosts.find((host) => host.name === name) ?? assert.fail(`no host is named ${name}`);
  }

  ask<T>(method: string, path: string, body?: unknown): Promise<T> {
    return this.cluster.ask(this.manager.node, method, path, body);
  }

  async services(): Promise<readonly ServiceSpec[]> {
    const all = await this.ask<Inspected<ServiceSpec>[]>("GET", "/services");
    return all.map(({ Spec }) => Spec).filter(({ Name }) => isDatabase(Name));
  }

  /** The backup and the snapshots have other members or managers than the cluster. */
  discardSaves(): void {
    this.backup = undefined;
    for (const host of this.hosts) host.snapshot = undefined;
  }

  giveUp(isGivenUp: (row: Row) => boolean): void {
    for (const row of this.owed) if (isGivenUp(row)) this.owed.delete(row);
  }

  /** The user gives up these rows of the host, unless a database on another host has them too. */
  giveUpCopy(host: SiteHost, has = (row: Row) => host.has(row)): void {
    const used = this.hosts.filter((other) => other !== host && other.databases.length > 0);
    this.giveUp((row) => has(row) && !used.some(({ rows }) => rows.has(row)));
    for (const program of host.databases) this.abandoned.add(program);
  }
}

function isDatabase(service: string): boolean {
  return !service.startsWith("weft-move-");
}
