/** Keeps this node's obstacles up to date. It tests the tunnel to the tasks behind floating addresses, and to no others. */
import { isDeepStrictEqual } from "node:util";
import { failHard } from "../../base/assert.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import { onceForEach } from "../../base/data/memo.ts";
import type { MeshNode, MeshService } from "../../shared/mesh/mesh.ts";
import type { MeshView } from "../datapath/index.ts";
import { type LocalProblems, type Obstacle, obstaclesOf } from "./obstacles.ts";

/** The pause between two tests. All nodes must notice a common fault before a holder acts on its own. */
export const TEST_PAUSE_MS = 2_000;
/** So many of a service's nodes are tested. */
export const TESTED_MAX = 3;

/** Whether the node answers through the tunnel. Never rejects. */
export type TunnelProbe = (node: MeshNode, signal: AbortSignal) => Promise<boolean>;

export interface LocalState extends LocalProblems {
  readonly view: Pick<MeshView, "self" | "peers" | "services">;
}

export interface ObstacleWatchComponents {
  readonly clock: Clock;
  readonly tunnelProbe: TunnelProbe;
  readonly isAlive: (nodeID: string) => boolean;
  readonly onChange: () => void;
}

export class ObstacleWatch {
  readonly #components: ObstacleWatchComponents;
  readonly #stopping = new AbortController();
  /** Only with the services that have a floating address. */
  #state: LocalState | undefined;
  /** The IDs of the nodes that have not answered the last test. */
  #silent: ReadonlySet<string> = new Set();
  #obstacles: ReadonlyMap<string, Obstacle> = new Map();
  /** Stays set during a test. */
  #timer: Timer | undefined;
  #testing = Promise.resolve();

  constructor(components: ObstacleWatchComponents) {
    this.#components = components;
  }

  /** By address. */
  get obstacles(): ReadonlyMap<string, Obstacle> {
    return this.#obstacles;
  }

  servicesOf(address: string): readonly MeshService[] {
    return this.#state?.view.services.filter(({ floating }) => floating?.includes(address)) ?? [];
  }

  set({ view, ...problems }: LocalState): void {
    const services = view.services.filter(({ floating }) => floating !== undefined);
    this.#state = { ...problems, view: { self: view.self, peers: view.peers, services } };
    this.#update();
    if (services.length > 0 && this.#timer === undefined) this.#testIn(0);
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    this.#timer?.cancel();
    await this.#testing;
  }

  #testIn(delayMs: number): void {
    if (this.#stopping.signal.aborted) return;
    this.#timer = this.#components.clock.timer("floating tunnel", delayMs, () => {
      this.#testing = this.#test().catch(failHard);
    });
  }

  async #test(): Promise<void> {
    const { tunnelProbe } = this.#components;
    const services = this.#state?.view.services ?? [];
    const nodes = [...new Set(services.flatMap((service) => this.#testedFor(service)))];
    const answers = await Promise.all(
      nodes.map((node) => tunnelProbe(node, this.#stopping.signal)),
    );
    this.#silent = new Set(nodes.filter((_, at) => !answers[at]).map(({ nodeID }) => nodeID));
    this.#update();
    if (this.#state?.view.services.length === 0) this.#timer = undefined;
    else this.#testIn(TEST_PAUSE_MS);
  }

  /** None if the service has a task here. The tasks of a dead node are no obstacle, because no node reaches them. */
  #testedFor(service: MeshService): readonly MeshNode[] {
    const { self, peers = [] } = this.#state?.view ?? {};
    const indexes = nodesOf(service);
    if (self === undefined || indexes.has(self.index)) return [];
    return peers
      .filter(({ index, nodeID }) => indexes.has(index) && this.#components.isAlive(nodeID))
      .slice(0, TESTED_MAX);
  }

  #update(): void {
    if (this.#state === undefined || this.#stopping.signal.aborted) return;
    const reachesNoTaskOf = (service: MeshService) => {
      const tested = this.#silent.size === 0 ? [] : this.#testedFor(service);
      return tested.length > 0 && tested.every(({ nodeID }) => this.#silent.has(nodeID));
    };
    const obstacles = obstaclesOf(this.#state.view.services, { ...this.#state, reachesNoTaskOf });
    if (isDeepStrictEqual(obstacles, this.#obstacles)) return;
    this.#obstacles = obstacles;
    this.#components.onChange();
  }
}

/** The indexes of the nodes with a task that gets new connections. */
export const nodesOf = onceForEach(
  ({ endpoints }: MeshService): ReadonlySet<number> =>
    new Set(endpoints.filter(({ state }) => state === "live").map(({ nodeIndex }) => nodeIndex)),
);
