/** The explorer's cluster, which has Weft's real writes and control loops, with one service. */
import assert from "node:assert/strict";
import { decodeText } from "../../../src/daemon/api/wire/parse-json.ts";
import {
  canRollBack,
  createService,
  rollBackService,
  updateService,
} from "../../../src/manager/control/services/service-writes.ts";
import { validateServiceSpec } from "../../../src/manager/control/services/spec.ts";
import { type ServiceSpec, serviceSpec } from "../../../src/shared/cluster/objects.ts";
import {
  makeCluster,
  makeNetwork,
  makeNode,
} from "../../../src/shared/cluster/testing/factories.ts";
import { EVENTS } from "../explorer/events.ts";
import { ExploredCluster } from "../explorer/explored-cluster.ts";
import { imageOf, type NodeChange } from "../explorer/hosts.ts";
import { SERVICE_NAME } from "../explorer/shapes.ts";
import type { Outcome } from "./outcomes.ts";
import { type Cluster, NODES, type NodeName, play } from "./play.ts";
import type { Case } from "./sequences.ts";
import { resourceOf, SHAPES, type Subject, specOf, type Wish } from "./shapes.ts";

/** Exceeds the limit of a drain, the wait for a dead node with a volume, and an update of all slots. */
const REST_SECONDS = 90;

export async function outcomeOnWeft({ shape, sequence }: Case): Promise<Outcome> {
  await using explored = new ExploredCluster();
  const player = { shape: SHAPES[shape], name: SERVICE_NAME, number: 0, sequence };
  await explored.store.update((tx) => {
    // The default policy departs from Docker Swarm on purpose: a database waits for its node.
    tx.put("cluster", { ...makeCluster(), volumePolicy: "leave" });
    tx.put("network", makeNetwork());
    const unit = { discreteResourceSpec: { kind: resourceOf(player.number), value: 1 } };
    const description = { localVolumes: [], resources: { genericResources: [unit] } };
    for (const id of NODES.toSorted())
      tx.put("node", makeNode({ id, hostname: id, availability: "pause", description }));
  });
  explored.lead();
  const [outcome] = await play(new WeftCluster(explored), [player]);
  assert.deepEqual(explored.loggedErrors, []);
  return outcome ?? assert.fail();
}

class WeftCluster implements Cluster {
  readonly #explored: ExploredCluster;
  #pulls: "held" | "free" = "free";
  #fewest = Infinity;

  constructor(explored: ExploredCluster) {
    this.#explored = explored;
  }

  async create(subjects: readonly Subject[], version: string): Promise<void> {
    const { store, now } = this.#explored;
    for (const subject of subjects) {
      const spec = decodedSpecOf(subject, { version, replicas: subject.shape.replicas });
      await store.update((tx) => createService(tx, { spec, now }));
    }
    await this.#explored.pass(0);
  }

  async wishOf(): Promise<Wish> {
    const { taskTemplate, mode } = this.#explored.service().spec;
    return { version: imageOf(taskTemplate), replicas: mode.replicated?.replicas };
  }

  async update(subject: Subject, wish: Wish): Promise<void> {
    const spec = decodedSpecOf(subject, wish);
    await this.#explored.store.update((tx) => updateService(tx, { ...this.#request(), spec }));
  }

  async rollBack(): Promise<void> {
    if (!canRollBack(this.#explored.service())) return;
    await this.#explored.store.update((tx) => rollBackService(tx, this.#request()));
  }

  /** The explorer's nodes are a model, so this does not test how a real node reports a stopped container. */
  async endTask(_subject: Subject, command: "kill" | "stop"): Promise<void> {
    const { store, hosts } = this.#explored;
    const [task] = NODES.flatMap((node) => this.#servingOn(node));
    const state = command === "kill" ? "failed" : "complete";
    if (task !== undefined) await store.update((tx) => hosts.report(tx, task, state));
  }

  setAvailability(node: NodeName, availability: "active" | "drain"): Promise<void> {
    return this.#change(node, { availability });
  }

  setPower(node: NodeName, power: "on" | "off"): Promise<void> {
    return this.#change(node, { state: power === "on" ? "ready" : "down" });
  }

  async failJoin(): Promise<void> {
    await this.#explored.store.update((tx) => EVENTS.failJoin(this.#explored, tx));
  }

  async setPulls(pulls: "held" | "free"): Promise<void> {
    this.#pulls = pulls;
  }

  /** A pull of the explorer's nodes takes time, so it is held while the clock stands. */
  rest(): Promise<void> {
    return this.#explored.pass(this.#pulls === "held" ? 0 : REST_SECONDS);
  }

  beginWatch(): void {
    const count = () => {
      this.#fewest = Math.min(this.#fewest, this.#explored.serving().length);
    };
    count();
    this.#explored.store.subscribe(count);
  }

  async outcomeOf(): Promise<Outcome> {
    const programs = [...this.#explored.hosts.programs.keys()].flatMap(
      (id) => this.#explored.store.view().get("task", id) ?? [],
    );
    // A task that should stop but still runs is one that a user sees.
    const running = programs.filter(({ status }) => status.state === "running");
    return {
      ...(await this.wishOf()),
      fewest: this.#fewest,
      nodes: NODES.map((node) =>
        running.filter(({ nodeID }) => nodeID === node).map(({ spec }) => imageOf(spec)),
      ),
      update: this.#explored.service().updateStatus?.state ?? "none",
    };
  }

  #servingOn(node: NodeName) {
    return this.#explored.serving().filter(({ nodeID }) => nodeID === node);
  }

  async #change(node: NodeName, change: NodeChange): Promise<void> {
    await this.#explored.store.update((tx) => this.#explored.hosts.change(tx, node, change));
  }

  #request() {
    const { id, version } = this.#explored.service();
    const { now } = this.#explored;
    return { reference: id, version: version.index, now, registryAuthFrom: "spec" } as const;
  }
}

/** The explorer's nodes know a version by its image. */
function decodedSpecOf(subject: Subject, wish: Wish): ServiceSpec {
  const json = JSON.stringify(specOf(subject, wish, { Image: wish.version }));
  const spec = decodeText(serviceSpec, json);
  validateServiceSpec(spec);
  return spec;
}
