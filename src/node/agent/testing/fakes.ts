/** A keeper, a kernel and a session in memory, for tests of the agent. */

import { isDeepStrictEqual } from "node:util";
import { UnavailableError } from "../../../base/errors.ts";
import type { NodeDescription, PortProblem, Task } from "../../../shared/cluster/objects.ts";
import { type Mesh, portKey } from "../../../shared/mesh/mesh.ts";
import {
  makeIngress,
  makeMeshEndpoint,
  makeMeshService,
} from "../../../shared/mesh/testing/mesh-parts.ts";
import type { PluginRecords } from "../../../shared/plugins/network-plugin.ts";
import type { SessionReporter, TaskStatusUpdate } from "../../../shared/protocol/assignment.ts";
import { type MeshView } from "../../datapath/desired/mesh-view.ts";
import type { NameSetChange } from "../../keeper/dns/name-sets.ts";
import type {
  HeldAddress,
  KeeperClient,
  KeeperEndpoint,
  KeeperEvent,
  KeeperStatus,
  PortRequest,
  PortResult,
  TaskSignal,
} from "../../keeper/protocol.ts";
import type { MeshApplied, MeshDatapath } from "../mesh/applier.ts";

/** Reserves ports and reports endpoints as the keeper does. Ports in `busy` belong to another process. */
export class FakeKeeper implements KeeperClient {
  readonly busy = new Set<string>();
  endpoints: readonly KeeperEndpoint[] = [];
  /** The requested ports of each call. */
  readonly asked: string[][] = [];
  #wanted: readonly PortRequest[] = [];
  #available = true;
  #version = 0;
  #wake = Promise.withResolvers<void>();

  async status(): Promise<KeeperStatus> {
    this.#check();
    const { endpoints } = this;
    const process = { version: "fake", pid: 1, networkNamespace: "net:[1]", dataDir: "/fake" };
    return { ...process, ports: this.#results(), endpoints };
  }

  async reservePorts(ports: readonly PortRequest[]): Promise<readonly PortResult[]> {
    this.#check();
    this.asked.push(ports.map(({ protocol, port }) => portKey(protocol, port)));
    this.#wanted = ports;
    this.#notify();
    return this.#results();
  }

  async *events(signal: AbortSignal): AsyncIterable<KeeperEvent> {
    signal.addEventListener("abort", () => this.#notify(), { once: true });
    let sent = -1;
    let results: readonly PortResult[] | undefined;
    while (!signal.aborted) {
      this.#check();
      if (sent !== this.#version) {
        sent = this.#version;
        if (!isDeepStrictEqual(results, this.#results())) {
          results = this.#results();
          yield { kind: "ports", ports: results };
        }
        yield { kind: "endpoints", endpoints: this.endpoints };
      } else {
        await this.#wake.promise;
      }
    }
  }

  get isAvailable(): boolean {
    return this.#available;
  }

  /** Gets the address at which the keeper has to answer probes. */
  onProbeAddress: (address: string | undefined) => Promise<void> = async () => {};

  async answerProbes(address: string | undefined): Promise<void> {
    this.#check();
    await this.onProbeAddress(address);
  }

  held: readonly HeldAddress[] = [];

  async holdAddresses(addresses: readonly HeldAddress[]): Promise<void> {
    this.#check();
    this.held = addresses;
  }

  async heldAddresses(): Promise<readonly HeldAddress[]> {
    this.#check();
    return this.held;
  }

  /** The received changes of names. */
  readonly names: NameSetChange[] = [];
  /** The sets of names that the keeper has. */
  nameSets: readonly string[] = [];

  async changeNames(change: NameSetChange): Promise<void> {
    this.#check();
    this.names.push(change);
  }

  async keepNames(sets: readonly string[]): Promise<void> {
    this.#check();
    this.nameSets = sets;
  }

  /** The endpoints' IDs of each call. */
  readonly confirmed: (readonly string[])[] = [];

  async confirmEndpoints(endpointIDs: readonly string[]): Promise<void> {
    this.#check();
    this.confirmed.push(endpointIDs);
  }

  /** The sandboxes whose stop was announced. */
  readonly expectedStops: string[] = [];

  async expectStop(sandboxKey: string): Promise<void> {
    this.#check();
    this.expectedStops.push(sandboxKey);
  }

  /** The signals that the Engine has sent to tasks. */
  readonly signals: TaskSignal[] = [];

  async followSignals(): Promise<readonly TaskSignal[]> {
    this.#check();
    return [...this.signals];
  }

  async restore({ endpoints }: PluginRecords): Promise<void> {
    this.#check();
    for (const { address } of endpoints) this.join(address);
  }

  async stop(): Promise<void> {}

  /** The Engine has asked for an endpoint with this address. */
  create(address: string): void {
    this.#put(address, "created");
  }

  /** The Engine has moved an interface with this address into a container. `vni`: in an overlay network. */
  join(address: string, vni?: number): void {
    this.#put(address, "joined", vni);
  }

  #put(address: string, state: KeeperEndpoint["state"], vni?: number): void {
    const others = this.endpoints.filter((endpoint) => endpoint.address !== address);
    const endpoint = {
      networkID: "net",
      endpointID: address,
      address,
      link: `wv${address}`,
      state,
      ...(vni === undefined ? {} : { vni }),
    };
    this.endpoints = [...others, endpoint];
    this.#notify();
  }

  leave(address: string): void {
    this.endpoints = this.endpoints.filter((endpoint) => endpoint.address !== address);
    this.#notify();
  }

  /** Another process of the host takes the port or releases it. */
  setBusy(key: string, isBusy: boolean): void {
    if (isBusy) this.busy.add(key);
    else this.busy.delete(key);
    this.#notify();
  }

  setAvailable(available: boolean): void {
    this.#available = available;
    this.#notify();
  }

  #results(): readonly PortResult[] {
    return this.#wanted.map((port) =>
      this.busy.has(portKey(port.protocol, port.port))
        ? { ...port, state: "busy", reason: "address already in use" }
        : { ...port, state: "held" },
    );
  }

  #notify(): void {
    this.#version += 1;
    this.#wake.resolve();
    this.#wake = Promise.withResolvers();
  }

  #check(): void {
    if (!this.#available) throw new UnavailableError("the keeper does not answer");
  }
}

/** Accepts every view, unless it is `broken`. */
export class FakeDatapath implements MeshDatapath {
  readonly views: MeshView[] = [];
  audits = 0;
  #lost: readonly string[] = [];
  #onLinks: () => void = () => {};
  broken = false;
  refused: readonly string[] = [];
  #ipv6 = true;
  #onHost: () => void = () => {};
  /** Delays each apply. */
  gate: Promise<void> = Promise.resolve();

  get last(): MeshView | undefined {
    return this.views.at(-1);
  }

  readonly queries: MeshDatapath["queries"] = {
    inspect: async () => ({
      revision: this.last?.revision ?? 0,
      ports: [],
      routed: [],
      connections: {},
    }),
    trace: async () => ({
      revision: this.last?.revision ?? 0,
      port: { held: false, answered: false },
      endpoints: 1,
      ways: [],
      unknown: [],
    }),
    traffic: async () => undefined,
    trafficHistory: async () => undefined,
  };

  async apply(view: MeshView): Promise<MeshApplied> {
    await this.gate;
    if (this.broken) throw new UnavailableError("nft is busy");
    this.views.push(view);
    return { ipv6: this.#ipv6, refused: this.refused };
  }

  watchHost(onChange: () => void): void {
    this.#onHost = onChange;
  }

  /** The result of an audit. */
  turnIPv6(isOn: boolean): void {
    this.#ipv6 = isOn;
    this.#onHost();
  }

  async audit(): Promise<void> {
    this.audits += 1;
  }

  async lostAddresses(): Promise<readonly string[]> {
    return this.#lost;
  }

  watchLinks(onChange: () => void): void {
    this.#onLinks = onChange;
  }

  /** From here on, exactly these links are missing. */
  lose(links: readonly string[]): void {
    this.#lost = links;
    this.#onLinks();
  }
}

/** Records what a session receives, as short texts beside the values. */
export class FakeReporter implements SessionReporter {
  readonly lines: string[] = [];
  readonly statuses: TaskStatusUpdate[] = [];
  description: NodeDescription | undefined;

  reportStatus(update: TaskStatusUpdate): void {
    this.statuses.push(update);
    const { state, err } = update.status;
    this.lines.push(`${update.taskID} ${state}${err === undefined ? "" : `: ${err}`}`);
  }
  reportThumbprint(thumbprint: string): void {
    this.lines.push(`thumbprint ${thumbprint}`);
  }

  reportApplied(revision: number): void {
    this.lines.push(`applied ${revision}`);
  }
  reportPortProblems(problems: readonly PortProblem[]): void {
    const texts = problems.map((p) => `${p.publishedPort}/${p.protocol} ${p.reason}`);
    this.lines.push(`problems [${texts.join(", ")}]`);
  }
  reportDescription(description: NodeDescription): void {
    this.description = description;
  }
  /** The reported states of a task, in order. */
  statesOf(taskID: string): string[] {
    return this.statuses.filter((update) => update.taskID === taskID).map((u) => u.status.state);
  }
}

/** A task of service `web` on the ingress network, assigned and desired to run. */
export function makeTask(id: string, overrides: Partial<Task> = {}): Task {
  const task = {
    id,
    version: { index: 1 },
    createdAt: "",
    updatedAt: "",
    serviceID: "service-1",
    slot: 1,
    nodeID: "node-1",
    spec: { containerSpec: { image: "nginx:latest" }, forceUpdate: 0 },
    specVersion: { index: 1 },
    serviceAnnotations: { name: "web", labels: {} },
    desiredState: "running",
    status: { timestamp: "", state: "assigned", message: "scheduler assigned task to node" },
    networksAttachments: [
      { network: { id: "network-1", name: "ingress" }, addresses: [`${addressOf(id)}/24`] },
    ],
    ...overrides,
  };
  return task as Task;
}

/** The address that `makeTask` gives: task "t7" has 10.0.0.7. */
export function addressOf(taskID: string): string {
  return `10.0.0.${Number(taskID.replace(/\D/g, "")) || 250}`;
}

/** A mesh of node-1 and node-2 with one service `web` that publishes these ports for these local tasks. */
export function makeMesh(
  revision: number,
  publishedPorts: readonly number[] = [],
  taskIDs: readonly string[] = [],
): Mesh {
  const node = (index: number) => ({
    nodeID: `node-${index}`,
    index,
    underlayAddress: `192.168.99.${100 + index}`,
    overlayAddress: `10.0.0.${200 + index}`,
    addresses: [`192.168.99.${100 + index}`],
  });
  const service = makeMeshService({
    serviceID: "service-1",
    ports: publishedPorts.map((publishedPort) => {
      return { protocol: "tcp", publishedPort, targetPort: 80 };
    }),
    endpoints: taskIDs.map((taskID) => makeMeshEndpoint({ taskID, address: addressOf(taskID) })),
  });
  return { revision, nodes: [node(1), node(2)], networks: [makeIngress({ services: [service] })] };
}
