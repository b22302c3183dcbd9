/** One operator's installation: three hosts, a stack file with a database, and the rows on the hosts' disks. */
import assert from "node:assert/strict";
import type { Random } from "../../../src/base/random.ts";
import type { Cluster } from "../cluster/cluster.ts";
import type { Program } from "../cluster/edges/programs.ts";
import type { Inspected } from "../cluster/operations/operation.ts";
import type { ServiceSpec } from "../cluster/operations/specs.ts";
import type { Stage } from "../cluster/run.ts";
import { isDatabase, type Row, SiteHost } from "./site-host.ts";
import { type Replica, Writes } from "./writes.ts";

export const POLICIES = ["stay", "leave"] as const;
export const MODES = ["replicated", "global"] as const;

export interface Setting {
  readonly policy: (typeof POLICIES)[number];
  readonly mode: (typeof MODES)[number];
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
  readonly writes = new Writes();
  #hasRewoundStore = false;
  /** The programs of the present step that `weft why` has to report, each with its description. */
  readonly emptyStarts = new Map<Program, string>();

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

  /** Whether the managers have a node that is no host any more, as after a reinstallation. */
  get hasDeadNode(): boolean {
    const nodes = this.cluster.objects?.list("node") ?? [];
    return nodes.some(({ id }) => !this.hosts.some(({ node }) => node.nodeID === id));
  }

  /** Whether each node can report. */
  get isComplete(): boolean {
    return this.hosts.every(({ isRunning }) => isRunning) && !this.hasDeadNode;
  }

  host(name: string): SiteHost {
    return this.hosts.find((host) => host.name === name) ?? assert.fail(`no host is named ${name}`);
  }

  isDrained({ node }: SiteHost): boolean {
    return this.cluster.objectOf(node)?.spec.availability === "drain";
  }

  takesTasks(host: SiteHost): boolean {
    return host.isRunning && this.cluster.objectOf(host.node)?.spec.availability === "active";
  }

  replicaOf({ host, config }: Program): Replica {
    return this.setting.mode === "global" ? host.name : (config.name.split(".")[1] ?? "");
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

  /** Rows leave no trace if both their host's record and the managers' newest state are lost. */
  rewindStore(): void {
    this.writes.rewind();
    this.#hasRewoundStore = true;
    for (const host of this.hosts) if (host.lacksRecord) this.giveUpCopy(host);
  }

  loseRecord(host: SiteHost): void {
    host.lacksRecord = true;
    if (this.#hasRewoundStore && this.writes.isRewound) this.giveUpCopy(host);
  }

  /** The user destroys these rows of the host. A removed service begins afresh after that. */
  destroy(host: SiteHost, has: (row: Row) => boolean): void {
    this.giveUpCopy(host, has);
    const deployed = this.cluster.objects?.list("service").map(({ spec }) => spec.name) ?? [];
    this.writes.expectOnlyOf(deployed);
  }

  /** The user gives up these rows of the host, unless a database on another host has them too. */
  giveUpCopy(host: SiteHost, has = (row: Row) => host.has(row)): void {
    const used = this.hosts.filter((other) => other !== host && other.databases.length > 0);
    this.giveUp((row) => has(row) && !used.some(({ rows }) => rows.has(row)));
    for (const program of host.databases) this.abandoned.add(program);
  }
}
