/** The commands that an operator types on the manager n1, and the rows that the services commit meanwhile. */
import assert from "node:assert/strict";
import type { MovableAnswer } from "../../../src/daemon/api/weft/volumes/move-answer.ts";
import { Violation } from "../cluster/checks/check.ts";
import type { Cluster } from "../cluster/cluster.ts";
import type { Program } from "../cluster/edges/programs.ts";
import { BOOT_MS, join, setAvailability } from "../cluster/operations/nodes.ts";
import { update } from "../cluster/operations/operation.ts";
import { create, scale, setImage } from "../cluster/operations/services.ts";
import type { ServiceSpec } from "../cluster/operations/specs.ts";
import { move } from "../cluster/operations/volume-move.ts";
import type { Stage } from "../cluster/run.ts";
import { Machine, type Rows } from "./machine.ts";
import { type Declared, specOf } from "./stack-file.ts";

const ROW_MS = 1_000;
/** The pause after a command. A task stops, and the next one starts and writes in this time. */
const STEP_MS = 10_000;

export class Operator {
  /** The services of the stack file that are deployed, by name. */
  readonly services = new Map<string, Declared>();
  readonly #cluster: Cluster;
  readonly #random: Stage["random"];
  readonly #hosts: Machine[];
  /** The acknowledged rows that the operator has not given up, by replica and path in the task, as "db.1 /data". */
  readonly #owed = new Map<string, Set<symbol>>();
  /** The rows on the file server. Each volume with driver options lies there. */
  readonly #shared = new Set<symbol>();

  constructor({ cluster, random }: Stage) {
    this.#cluster = cluster;
    this.#random = random;
    this.#hosts = cluster.nodes.map((node) => new Machine(cluster, node));
  }

  host(name: string): Machine {
    return this.#hosts.find(({ node }) => node.name === name) ?? assert.fail(`no host ${name}`);
  }

  ask<T>(method: string, path: string, body?: unknown): Promise<T> {
    return this.#cluster.ask(this.host("n1").node, method, path, body);
  }

  wait(ms = STEP_MS): Promise<void> {
    return this.#cluster.world.sleep(ms);
  }

  /** `docker stack deploy`. */
  async deploy(...services: readonly Declared[]): Promise<void> {
    for (const service of services) {
      const { name, config } = service;
      const created = config && { Name: config, Data: btoa(config) };
      const answer =
        created && (await this.ask<{ ID: string }>("POST", "/configs/create", created));
      const spec = specOf(service, answer ? answer.ID : undefined);
      if (this.services.has(name))
        await update(this.#cluster, this.#random, `/services/${name}`, () => spec);
      else await create(this.#cluster, this.#random, spec);
      this.services.set(name, service);
    }
    await this.wait();
  }

  /** The other nodes are paused meanwhile, so the service needs no constraint. */
  async deployOn(name: string, service: Declared): Promise<void> {
    const others = this.#cluster.nodes.filter((node) => node.name !== name);
    for (const node of others) await setAvailability(this.#cluster, this.#random, node, "pause");
    await this.deploy(service);
    for (const node of others) await setAvailability(this.#cluster, this.#random, node, "active");
    assert.deepEqual(
      this.programsOf(service.name).map(({ host }) => host.name),
      [name],
    );
  }

  async remove(name: string): Promise<void> {
    this.#cluster.note(`docker service rm ${name}`);
    await this.ask("DELETE", `/services/${name}`);
    this.services.delete(name);
    await this.wait();
  }

  async scale(name: string, replicas: number): Promise<void> {
    await scale(this.#cluster, this.#random, name, replicas);
    await this.wait();
  }

  /** `docker service update --force`. The scheduler chooses a node again. */
  async restart(name: string): Promise<void> {
    const before = this.programsOf(name);
    await setImage(this.#cluster, this.#random, name, this.#declared(name).image);
    await this.wait();
    assert.ok(
      before.every(({ hasEnded }) => hasEnded),
      `${name} is not restarted`,
    );
  }

  async addLabel(name: string, label: string): Promise<void> {
    const [key = "", value = ""] = label.split("=");
    await update<ServiceSpec>(this.#cluster, this.#random, `/services/${name}`, (spec) => ({
      ...spec,
      Labels: { ...spec.Labels, [key]: value },
    }));
  }

  async setAvailability(name: string, to: string): Promise<void> {
    await setAvailability(this.#cluster, this.#random, this.host(name).node, to);
    await this.wait();
  }

  async addHost(original?: Machine): Promise<Machine> {
    const host = original?.resetClone() ?? new Machine(this.#cluster, this.#cluster.addNode());
    this.#hosts.push(host);
    await this.wait(BOOT_MS);
    return host;
  }

  async join({ node }: Machine): Promise<void> {
    await join(this.#cluster, this.#random, node, "Worker");
    await this.wait();
  }

  /** `docker swarm leave` and `docker node rm`. The host is then switched off. */
  async removeHost(name: string, { isForced = false } = {}): Promise<void> {
    const { node } = this.host(name);
    const { nodeID } = node;
    await this.#cluster.ask(node, "POST", "/swarm/leave");
    await this.wait();
    await this.ask("DELETE", `/nodes/${nodeID}?force=${isForced}`);
    node.powerOff();
    await this.wait();
  }

  /** `weft volume move --from`. Rejects if the command exits with 1. */
  async moveVolumesFrom(name: string): Promise<void> {
    const { Groups, Problems = [] } = await this.ask<MovableAnswer>(
      "GET",
      `/weft/volumes/movable?node=${name}`,
    );
    for (const [volume = ""] of Groups) {
      await move(this.#cluster, this.host("n1").node, {
        volume,
        from: this.host(name).node,
        beginCopy: (from, to) => () => this.host(to).fill(volume, this.host(from).tar(volume)),
      });
    }
    if (Problems.length > 0) throw new Error(Problems.join("\n"));
  }

  /** Each host mounts the file server at this path. */
  mountEverywhere(path: string): void {
    for (const { node } of this.#hosts) node.engine.directories.mount(path, "shared");
  }

  /** The rows of a database with one replica. */
  dump(name: string): Rows {
    return new Set(
      this.#owed.get(`${name}.1 ${this.#declared(name).writes[0]}`) ??
        assert.fail(`${name} has no rows`),
    );
  }

  /** Loads a dump into the running database. */
  restore(name: string, dump: Rows): void {
    const program = this.programsOf(name)[0] ?? assert.fail(`${name} is down`);
    const copy = this.#copyOf(program, this.#volumeOf(name));
    copy.clear();
    for (const row of dump) copy.add(row);
    this.expectOnly(name, dump);
  }

  expectOnly(name: string, dump: Rows): void {
    this.#owed.set(`${name}.1 ${this.#declared(name).writes[0]}`, new Set(dump));
  }

  /** Takes a service, or a replica as "db.1" or "agent.n2". */
  giveUp(name: string): void {
    for (const key of this.#owed.keys())
      if (key.startsWith(`${name}.`) || key.startsWith(`${name} `)) this.#owed.delete(key);
  }

  programsOf(name: string): readonly Program[] {
    return this.#cluster.programs.filter((each) => each.service === name && each.isListening);
  }

  /** Fails as soon as a program serves without a row of its replica. */
  async keepWriting(): Promise<never> {
    for (;;) {
      for (const { name, writes } of this.services.values())
        for (const program of this.programsOf(name))
          for (const path of writes) this.#commit(program, path);
      await this.wait(ROW_MS);
    }
  }

  #commit(program: Program, path: string): void {
    const { service, host, config } = program;
    const volume = config.mounts.find(({ target }) => target === path)?.source;
    // The old task of an update may lack a new volume.
    if (volume === undefined) return;
    // A global service with a constraint has one task, as a database on a labelled node.
    const { replicas, on } = this.#declared(service);
    const isGlobal = replicas === "global" && on === undefined;
    const key = `${service}.${isGlobal ? host.name : replicas === "global" ? 1 : config.name.split(".")[1]} ${path}`;
    const [owed = new Set<symbol>(), copy] = [this.#owed.get(key), this.#copyOf(program, volume)];
    if (!owed.isSubsetOf(copy)) throw new Violation(`${key} lacks rows on ${host.name}`);
    const row = Symbol("row");
    copy.add(row);
    this.#owed.set(key, owed.add(row));
  }

  #copyOf({ service, host }: Program, volume: string): Set<symbol> {
    const isShared = this.#declared(service).options !== undefined;
    return isShared ? this.#shared : this.host(host.name).rowsIn(volume);
  }

  #volumeOf(name: string): string {
    return this.#declared(name).volumes[0]?.split(":")[0] ?? "";
  }

  #declared(name: string): Declared {
    return this.services.get(name) ?? assert.fail(`no service ${name}`);
  }
}
