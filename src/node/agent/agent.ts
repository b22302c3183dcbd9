/**
 * A node's agent: runs the tasks that managers assign, brings the kernel to the managers' mesh, and reports the results. It
 * needs no session to continue, because its last assignments and mesh are in files.
 *
 * This file creates the parts of the agent and gives them one table of facts. The parts watch that table. A few also call
 * another part, as the worker does for a task's ports and files.
 */

import { dirname, join } from "node:path";
import { type Clock, within } from "../../base/clock.ts";
import { removeMemoryDirectory } from "../../base/disk/memory-directory.ts";
import { type Startable, stopAll } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/logger.ts";
import type { Meters } from "../../base/metrics/meters.ts";
import type { Random } from "../../base/random.ts";
import type { NodeDescription, NodeRole } from "../../shared/cluster/objects.ts";
import {
  type VolumeWriter,
  volumeWritersAmong,
} from "../../shared/cluster/volumes/volume-writers.ts";
import type { KernelMesh, KernelQuestion } from "../../shared/mesh/kernel-mesh.ts";
import { type Mesh, withTunnelOf } from "../../shared/mesh/mesh.ts";
import { MeshValidator } from "../../shared/mesh/mesh-validation.ts";
import type { HostTrace, TraceQuestion } from "../../shared/mesh/trace-result.ts";
import type { Plugins } from "../../shared/plugins/plugins.ts";
import type {
  LogSubscription,
  Payloads,
  SessionHandler,
  TaskAssignment,
  TaskLogMessage,
  TunnelKeys,
} from "../../shared/protocol/assignment.ts";
import type { NodeCertificates } from "../../shared/protocol/host-certificates.ts";
import type { NodeNAT } from "../datapath/index.ts";
import type { Engine } from "../engine/engine.ts";
import type { FloatingAddresses } from "../floating/floating-addresses.ts";
import type { Interfaces } from "../keeper/own-interfaces.ts";
import type { KeeperClient } from "../keeper/protocol.ts";
import type { HttpProxy } from "../proxy/proxy.ts";
import { AgentFiles } from "./agent-files.ts";
import { NodeAttachments } from "./attachments.ts";
import { CopyRecorder } from "./copy-recorder.ts";
import { DeviceWatch } from "./device-watch.ts";
import { NetworkSweeper } from "./engine-networks.ts";
import { type FactReader, type FactsOf, FactTable, type Writers } from "./facts.ts";
import type { AgentGossip } from "./gossip/node-gossip.ts";
import { OwnAnnouncement } from "./gossip/own-announcement.ts";
import type { HostProbes } from "./host/host-probes.ts";
import { HostWatch } from "./host/host-watch.ts";
import { ProxyLink } from "./http/proxy-link.ts";
import type { NodeImages } from "./images/node-images.ts";
import { KeeperLink } from "./keeper-link.ts";
import { DEFAULT_ZONE, type ZoneInit } from "./mesh/answered-names.ts";
import { MeshApplier, type MeshDatapath } from "./mesh/applier.ts";
import { listeningPorts } from "./mesh/listening-ports.ts";
import { NodePorts } from "./mesh/node-ports.ts";
import { APPLIED_MS_MAX, NodeDeparture } from "./node-departure.ts";
import { NodeDescriber } from "./node-describer.ts";
import { NodeEncryptor } from "./node-encryption.ts";
import { NodeQueries } from "./node-queries.ts";
import { NodeVolumes } from "./node-volumes.ts";
import { SecretMask } from "./secret-mask.ts";
import { SessionReports } from "./session-reports.ts";
import type { TaskProbes } from "./tasks/findings/task-probes.ts";
import { LinkWatch } from "./tasks/link-watch.ts";
import { type TaskProcessReader, taskProcesses } from "./tasks/processes.ts";
import { SilentTasks } from "./tasks/silent-tasks.ts";
import { SurvivingTasks } from "./tasks/surviving-tasks.ts";
import { TaskFiles } from "./tasks/task-files.ts";
import { TaskLogs } from "./tasks/task-logs.ts";
import { type TaskRequests, taskRequests } from "./tasks/task-requests.ts";
import { TrafficWatch } from "./tasks/traffic-watch.ts";
import { Worker } from "./tasks/worker.ts";

/** The log lists at most this many invalid parts of a mesh, with their total number. */
const REFUSED_LOGGED_MAX = 8;
/** A node that leaves its cluster waits so long for its volumes to be unmounted. */
const UNMOUNTED_MS_MAX = 30_000;

export interface AgentComponents {
  readonly engine: Engine;
  readonly keeper: KeeperClient;
  /** Starts a keeper if none answers. */
  readonly ensureKeeper: () => Promise<void>;
  readonly datapath: MeshDatapath;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Logger;
  /** The host's interfaces; read from the system when absent. */
  readonly interfaces?: () => Interfaces;
  /** Makes sure that a directory is in memory; mounts a tmpfs if necessary when absent. */
  readonly ensureInMemory?: (directory: string) => Promise<void>;
  /** The nodes' announcements. */
  readonly gossip: AgentGossip;
  /** Follows the mesh that the kernel has. */
  readonly floating: Pick<FloatingAddresses, "setMesh" | "setLocal" | "onStatus">;
  /** Reads tasks' processes; from /proc when absent. */
  readonly processes?: TaskProcessReader;
  /** Finds idle connections of tasks; in the kernel when absent. */
  readonly requests?: TaskRequests;
  /** TCP ports that processes of this host listen on; read from the system when absent. */
  readonly listening?: () => Promise<ReadonlySet<number> | undefined>;
  /** Finds the problems of the host and of running tasks. */
  readonly probes: HostProbes & TaskProbes;
  /** Serves the routes of services. */
  readonly proxy: HttpProxy;
  readonly meters: Meters;
  /** Docker's plugins of this host. */
  readonly plugins: Plugins;
  /** Copies images from other nodes. */
  readonly images: Pick<NodeImages, "provide" | "has" | "notePull" | "pinOf">;
}

export interface AgentInit {
  readonly nodeID: string;
  readonly hostname: string;
  /** The daemon's data directory. The agent's files are in `agent/` below it. */
  readonly dataDir: string;
  /** For tasks' secrets and configs. It is in memory, as is its parent, where the agent keeps the mesh. */
  readonly secretsDir: string;
  /** The DNS zone for load balancers outside of containers. */
  readonly zone?: ZoneInit | undefined;
  /**
   * The networks and interfaces at whose addresses published ports answer, unless a service names others. Absent for
   * all addresses.
   */
  readonly publishDefault?: readonly string[];
  /** Absent if a link of this host has had the tunnels' address. */
  readonly nat?: NodeNAT | undefined;
  /** The cluster no longer knows this node. */
  readonly onRemoved: (reason: string) => void;
  readonly onRole: (role: NodeRole) => void;
}

export class Agent implements Startable, SessionHandler {
  readonly #init: AgentInit;
  readonly #log: Logger;
  readonly #clock: Clock;
  readonly #facts: FactsOf<"Agent">;
  readonly #gossip: AgentGossip;
  readonly #link: KeeperLink;
  readonly #files: TaskFiles;
  readonly #applier: MeshApplier;
  readonly #proxy: ProxyLink;
  readonly #silent: SilentTasks;
  readonly #surviving: SurvivingTasks;
  readonly reports: SessionReports;
  readonly #announcement: OwnAnnouncement;
  readonly worker: Worker;
  readonly #networks: NetworkSweeper;
  readonly #links: LinkWatch;
  readonly #devices: DeviceWatch;
  readonly #host: HostWatch;
  readonly #describer: NodeDescriber;
  readonly encryptor: NodeEncryptor;
  readonly #stateFiles: AgentFiles;
  readonly #volumes: NodeVolumes;
  readonly #copies: CopyRecorder;
  readonly #logs: TaskLogs;
  readonly queries: NodeQueries;
  readonly departure: NodeDeparture;
  readonly #mask = new SecretMask();
  readonly #validator = new MeshValidator();
  readonly #described = Promise.withResolvers<void>();
  #leaving = false;
  readonly facts: FactReader;
  /** Users' own containers in the cluster's networks. */
  readonly attachments: NodeAttachments;

  constructor(components: AgentComponents, init: AgentInit) {
    const { engine, datapath, clock, gossip, processes = taskProcesses } = components;
    const { nodeID, publishDefault = [] } = init;
    const table = new FactTable();
    const facts: FactReader = table;
    const log = this.#mask.logger(components.log.child("agent"));
    const shared = { ...components, facts, nodeID, log, processes, publishDefault };
    const sharedWith = <Part extends keyof Writers>(part: Part) => ({
      ...shared,
      facts: table.of(part),
    });
    this.#facts = table.of("Agent");
    this.facts = facts;
    this.#init = init;
    this.#gossip = gossip;
    this.#clock = clock;
    this.#log = log;
    this.#link = new KeeperLink(sharedWith("KeeperLink"));
    const link = this.#link;
    const ports = new NodePorts({ ...sharedWith("NodePorts"), link });
    this.#files = new TaskFiles({ ...shared, directory: init.secretsDir });
    this.#volumes = new NodeVolumes(sharedWith("NodeVolumes"), join(init.dataDir, "agent"));
    this.#copies = new CopyRecorder(
      { ...sharedWith("CopyRecorder"), hostname: init.hostname },
      init.dataDir,
    );
    this.reports = new SessionReports(facts);
    this.#announcement = new OwnAnnouncement(shared);
    this.#applier = new MeshApplier({
      ...sharedWith("MeshApplier"),
      link,
      ports,
      zone: init.zone ?? DEFAULT_ZONE,
      nat: init.nat,
      listening: components.listening ?? listeningPorts,
    });
    const applier = this.#applier;
    this.#proxy = new ProxyLink(sharedWith("ProxyLink"));
    this.#silent = new SilentTasks(sharedWith("SilentTasks"));
    this.worker = new Worker({
      ...sharedWith("Worker"),
      ports,
      files: this.#files,
      mask: this.#mask,
      volumes: this.#volumes,
      copies: this.#copies,
      traffic: new TrafficWatch({
        reader: processes,
        facts,
        clock,
        requests: components.requests ?? taskRequests(shared),
      }),
      untilApplied: async () => void (await within(clock, APPLIED_MS_MAX, applier.idle())),
    });
    const worker = this.worker;
    this.#networks = new NetworkSweeper(shared);
    this.attachments = new NodeAttachments(shared);
    this.#links = new LinkWatch(sharedWith("LinkWatch"));
    this.#devices = new DeviceWatch(sharedWith("DeviceWatch"));
    this.#host = new HostWatch(sharedWith("HostWatch"));
    this.#surviving = new SurvivingTasks(sharedWith("SurvivingTasks"));
    this.#describer = new NodeDescriber({
      ...sharedWith("NodeDescriber"),
      copies: this.#copies,
      hostname: init.hostname,
    });
    this.encryptor = new NodeEncryptor({
      ...sharedWith("NodeEncryptor"),
      tunnels: datapath.encryption,
    });
    this.#stateFiles = new AgentFiles({
      nodeID,
      facts,
      log,
      runDir: dirname(init.secretsDir),
      path: join(init.dataDir, "agent", "memory.json"),
    });
    this.#logs = new TaskLogs({ nodeID, engine, clock, worker });
    this.queries = new NodeQueries({ ...shared, datapath, proxy: this.#proxy, ports });
    this.departure = new NodeDeparture({
      ...sharedWith("NodeDeparture"),
      link,
      applier,
      worker,
      silent: this.#silent,
    });
    facts.watch(["description"], () => this.#described.resolve());
    const { floating } = components;
    facts.watch(["applied"], () => facts.now.applied && floating.setMesh(facts.now.applied.mesh));
    facts.watch(["applied", "portProblems", "proxyProblems"], () => {
      const { applied, portProblems, proxyProblems } = facts.now;
      if (applied) floating.setLocal({ view: applied.view, portProblems, proxyProblems });
    });
    floating.onStatus((statuses) => table.of("FloatingAddresses").set("floating", statuses));
    gossip.endpoints.onOverrides(() => this.#facts.set("announced", gossip.endpoints.overrides()));
  }

  /** Continues with the last daemon's tasks and mesh until a session brings newer ones. */
  async start(): Promise<void> {
    await this.#volumes.start();
    const saved = await this.#stateFiles.read();
    this.#copies.start(
      saved?.tasks.filter(
        ({ id }) =>
          saved.statuses[id]?.state === "running" || saved.statuses[id]?.state === "starting",
      ) ?? [],
    );
    if (saved !== undefined) {
      const { statuses, drainingSince = {}, mesh, runtime } = saved;
      this.#facts.set("last", { statuses, drainingSince });
      this.#describer.remember(runtime);
      const tasks = saved.tasks.map((task) => ({ task }));
      this.#facts.set("assigned", { tasks, isCurrent: false });
      this.#gossip.endpoints.restoreHidden(saved.hidden ?? []);
      this.#gossip.endpoints.restoreReady(new Map(saved.ready));
      if (mesh !== undefined) this.#setMesh(mesh);
    }
    this.#link.start();
    this.#describer.start();
    this.worker.start();
    this.#links.start();
    this.#host.start();
  }

  /** Containers, kernel and keeper stay as they are. */
  async stop(): Promise<void> {
    await stopAll([
      () => this.#announcement.stop(),
      () => this.encryptor.stop(),
      () => this.#devices.stop(),
      () => this.#host.stop(),
      () => this.#describer.stop(),
      () => this.#surviving.stop(),
      () => this.#links.stop(),
      () => this.#networks.stop(),
      () => this.attachments.stop(),
      () => this.worker.stop(),
      () => this.#volumes.stop(),
      () => this.#copies.stop(),
      () => this.#silent.stop(),
      () => this.#applier.stop(),
      () => this.#proxy.stop(),
      () => this.#link.stop(),
      () => this.#stateFiles.stop(),
    ]);
  }

  /** The node leaves the cluster: removes its tasks, networks and files. */
  async clear(): Promise<void> {
    this.#leaving = true;
    this.reports.stop();
    this.#forgetPeers();
    this.#facts.set("assigned", { tasks: [], isCurrent: true });
    // Otherwise it would restore the networks of users' containers. An Engine that hangs must not delay the node.
    void this.attachments.stop();
    const isRemoved = await this.departure.clear();
    await this.#proxy.remove();
    await this.#files.idle();
    // A plugin that hangs does not keep the node in its cluster.
    await within(this.#clock, UNMOUNTED_MS_MAX, this.#volumes.idle());
    if (isRemoved) await removeMemoryDirectory(this.#init.secretsDir);
    await this.#stateFiles.forget();
  }

  /** Resolves when the Engine has described itself, or is known to be away. */
  async description(): Promise<NodeDescription> {
    await this.#described.promise;
    return this.#facts.now.description as NodeDescription;
  }

  /** The container of a task that is assigned to this node. */
  containerOf(taskID: string): string | undefined {
    const isAssigned = this.#facts.now.tasks.get(taskID)?.isAssigned === true;
    return isAssigned ? this.worker.machineOf(taskID)?.containerID : undefined;
  }

  /** The address at which other nodes reach this one. Undefined until managers have sent the mesh. */
  get address(): string | undefined {
    const { nodeID } = this.#init;
    return this.#facts.now.mesh?.nodes.find((node) => node.nodeID === nodeID)?.underlayAddress;
  }

  // ---- SessionHandler --------------------------------------------------------------------------

  onTasks(tasks: readonly TaskAssignment[], payloads: Payloads): void {
    if (this.#leaving) return;
    this.#mask.setPayloads(payloads);
    this.#files.setPayloads(payloads);
    this.#volumes.setPayloads(payloads);
    this.#facts.set("assigned", { tasks, isCurrent: true });
  }

  onMesh(mesh: Mesh): void {
    if (!this.#leaving) this.#setMesh(mesh);
  }

  onTunnelKeys(keys: TunnelKeys): void {
    if (!this.#leaving) this.#facts.set("tunnelKeys", keys);
  }

  onCertificates(certificates: NodeCertificates): void {
    if (!this.#leaving) this.#facts.set("certificates", certificates);
  }

  onWantedDevices(paths: readonly string[]): void {
    this.#devices.watch(paths);
  }

  onAwaitedDirectories(names: readonly string[]): void {
    this.#copies.lookFor(names);
  }

  /** Sets whether a peer gets no packets through the tunnel. */
  setTunnelBroken(isBroken: boolean): void {
    if (isBroken !== this.#facts.now.tunnelBroken) this.#facts.set("tunnelBroken", isBroken);
  }

  onLogs(
    subscription: LogSubscription,
    signal: AbortSignal,
  ): AsyncIterable<readonly TaskLogMessage[]> {
    return this.#logs.read(subscription, signal);
  }

  onInspect(question: KernelQuestion): Promise<KernelMesh> {
    return this.queries.inspect(question);
  }

  onTrace(packet: TraceQuestion): Promise<HostTrace> {
    return this.queries.trace(packet);
  }

  onRemoved(reason: string): void {
    this.#init.onRemoved(reason);
  }

  volumeWriters(): readonly VolumeWriter[] {
    const { assigned, tasks } = this.#facts.now;
    return volumeWritersAmong(
      assigned.tasks.map(({ task }) => ({
        ...task,
        status: tasks.get(task.id)?.status ?? task.status,
      })),
    );
  }

  onRole(role: NodeRole): void {
    this.#init.onRole(role);
  }

  /** For tests: resolves when all parts wait for an event. */
  async idle(): Promise<void> {
    await this.worker.idle();
    await this.#applier.idle();
    await this.#proxy.idle();
    await this.#networks.idle();
    await this.#volumes.idle();
    await this.encryptor.idle();
    await this.attachments.idle();
    await this.#stateFiles.idle();
    await this.#files.idle();
  }

  /** The other nodes drop the packets of a node that leaves, so its clients would wait in vain for tasks there. */
  #forgetPeers(): void {
    const { mesh } = this.#facts.now;
    if (mesh === undefined) return;
    const nodes = mesh.nodes.filter(({ nodeID }) => nodeID === this.#init.nodeID);
    this.#facts.set("mesh", { ...mesh, nodes });
  }

  #setMesh(received: Mesh): void {
    const { mesh: valid, refused } = this.#validator.validate(received);
    const mesh = withTunnelOf(this.#facts.now.mesh, valid);
    if (refused.length > 0) {
      const count = refused.length;
      this.#log.error("invalid parts of the managers' mesh are left out", {
        count,
        refused: refused.slice(0, REFUSED_LOGGED_MAX),
      });
    }
    this.#gossip.setMesh(mesh);
    this.#facts.set("mesh", mesh);
  }
}
