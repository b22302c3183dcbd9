/**
 * The part that every node of a cluster runs: the agent, its session with a manager, and the renewal of its certificate.
 */

import { hostname } from "node:os";
import { join } from "node:path";
import type { Duplex } from "node:stream";
import { type Clock, within } from "../../base/clock.ts";
import { UnavailableError } from "../../base/errors.ts";
import { type Startable, stopAll } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/logger.ts";
import type { Meters } from "../../base/metrics/meters.ts";
import { type MetricFamily, metric } from "../../base/metrics/metrics.ts";
import { elsewhere, hostOf } from "../../base/net/host-port.ts";
import type { Random } from "../../base/random.ts";
import { connectForRelay, connectToManager } from "../../manager/etcd/manager-link.ts";
import { Agent, type AgentComponents } from "../../node/agent/agent.ts";
import { gossipFamilies } from "../../node/agent/gossip/gossip-metrics.ts";
import { GOSSIP_KEYS_FILE, GossipKeysFile } from "../../node/agent/gossip/keys-file.ts";
import { NodeGossip } from "../../node/agent/gossip/node-gossip.ts";
import { ImageArchives } from "../../node/agent/images/image-archives.ts";
import { NodeImages } from "../../node/agent/images/node-images.ts";
import type { ZoneInit } from "../../node/agent/mesh/answered-names.ts";
import {
  AgentSession,
  type AgentSessionInit,
  NO_LEADER_SESSION,
} from "../../node/agent/session/agent-session.ts";
import { ManagerSearch } from "../../node/agent/session/manager-search.ts";
import { PeerDiagnosis } from "../../node/agent/tunnel/peer-diagnosis.ts";
import { tunnelAnswers } from "../../node/agent/tunnel/tunnel-probe.ts";
import type { Datapath, NodeNAT } from "../../node/datapath/index.ts";
import type { Engine } from "../../node/engine/engine.ts";
import type { ImageStore } from "../../node/engine/image-store.ts";
import { FloatingAddresses } from "../../node/floating/floating-addresses.ts";
import type { FlowHandover, FlowPeers } from "../../node/floating/flows/handover.ts";
import { HostLAN } from "../../node/floating/host-lan.ts";
import type { LAN } from "../../node/floating/lan.ts";
import type { TunnelProbe } from "../../node/floating/obstacle-watch.ts";
import type { FloatingProgram } from "../../node/floating/user-program.ts";
import type { KeeperClient } from "../../node/keeper/protocol.ts";
import type { HttpProxy } from "../../node/proxy/proxy.ts";
import { CertificateRenewer } from "../../shared/certificates/certificate-renewer.ts";
import type { NodeCertificates } from "../../shared/certificates/node-certificates.ts";
import type { Network, NodeRole } from "../../shared/cluster/objects.ts";
import { SECRETS_DIRECTORY } from "../../shared/cluster/tasks/secrets-directory.ts";
import type { GossipReport } from "../../shared/mesh/gossip-report.ts";
import type { Plugins } from "../../shared/plugins/plugins.ts";
import type { TaskAccess } from "../../shared/protocol/assignment.ts";
import { IMAGE_PROTOCOL } from "../../shared/protocol/image-transfer.ts";
import { certificateFamilies } from "../certificate-metrics.ts";
import { rememberedManagers } from "./saved-state.ts";

/**
 * The time for each member over which the nodes spread their connections to a returned manager or the next leader. Each
 * handshake takes some milliseconds.
 */
const RETURN_MS = 2;

export interface MemberComponents {
  readonly engine: Engine;
  readonly imageStore: ImageStore;
  readonly keeper: KeeperClient;
  /** Starts a keeper if none answers. */
  readonly ensureKeeper: () => Promise<void>;
  readonly datapath: Datapath;
  readonly probes: AgentComponents["probes"];
  readonly openProxy: () => HttpProxy;
  readonly openFlows: (peers: FlowPeers) => FlowHandover;
  /** The LAN of floating addresses. The real host's when absent. */
  readonly lan?: LAN;
  /** The probe of the tunnels. The real host's when absent. */
  readonly tunnelProbe?: TunnelProbe;
  /** Assigns a floating address to this host in a cloud. */
  readonly floatingProgram?: FloatingProgram | undefined;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Logger;
  readonly meters: Meters;
  /** Docker's plugins of this host. */
  readonly plugins: Plugins;
}

export interface MemberInit {
  readonly dataDir: string;
  readonly certificates: NodeCertificates;
  /** The managers as `address:port`, at least one. */
  readonly managers: readonly string[];
  /** The address at which other nodes reach this one, without port. Empty for the address that its manager sees. */
  readonly advertiseAddr: () => string;
  /** The cause and the fix if a change of addresses keeps the node from its managers. For the log. */
  readonly addressProblem: () => string;
  /** The address of this node's tunnels. Absent if they end where the node is reached. */
  readonly dataPathAddr?: string | undefined;
  /** The node's addresses behind NAT. Absent if a link of this host has had the tunnels' address. */
  readonly nat?: NodeNAT | undefined;
  /** The host's address to which a router translates the advertised one, if the user has named it. */
  readonly listenHost?: string | undefined;
  readonly onManagers: AgentSessionInit["onManagers"];
  /** Addresses and domain of the DNS server for load balancers. */
  readonly zone?: ZoneInit | undefined;
  /** Networks and interfaces of this host at which ports are answered, for services that name none themselves. */
  readonly publishDefault: readonly string[];
  /** Called when the cluster does not know this node any more. */
  readonly onRemoved: (reason: string) => void;
  /** The role that the managers give this node: with each session, and when it changes. */
  readonly onRole: (role: NodeRole) => void;
  /** A change in this node's view of another member. */
  readonly onMembership: (nodeID: string, change: "suspected" | "dead") => void;
  /** Answers managers' requests for a task's container. */
  readonly serveTask: TaskAccess["serve"];
  readonly serveFiles: TaskAccess["serveFiles"];
  /** Whether the node's private key cannot be read. The node then has no session, and everything else continues. */
  readonly isLocked?: boolean;
}

export class MemberRole implements Startable {
  readonly #components: MemberComponents;
  readonly #init: MemberInit;
  readonly agent: Agent;
  readonly images: NodeImages;
  readonly membership: NodeGossip;
  readonly #flows: FlowHandover;
  readonly floating: FloatingAddresses;
  readonly #gossipKeys: GossipKeysFile;
  readonly #search: ManagerSearch;
  readonly #diagnosis: PeerDiagnosis;
  readonly renewer: CertificateRenewer;
  #managers: readonly string[];
  #session: AgentSession | undefined;
  #networks: readonly Network[] = [];
  readonly #firstSession = Promise.withResolvers<void>();
  #stopped = false;

  constructor(components: MemberComponents, init: MemberInit) {
    const { clock, random, log } = components;
    this.#components = components;
    this.#init = init;
    this.#managers = init.managers;
    const { nodeID } = init.certificates.identity;
    this.membership = new NodeGossip({
      nodeID,
      hostname: hostname(),
      clock,
      random,
      log,
      onReturned: (host, members, before) =>
        this.#session?.onReturned(host, members * RETURN_MS, before),
      onMembership: (member, change) => {
        init.onMembership(member, change);
        this.#diagnosis.suspect(member);
      },
      listenHost: init.listenHost,
    });
    this.#search = new ManagerSearch({
      clock,
      random,
      channel: this.membership.requests("managers"),
      peers: () => this.membership.peers().map((peer) => peer.nodeID),
      known: () => this.#session?.managers() ?? [],
      tryManager: (addr) => this.#session?.tryManager(addr),
    });
    const peers = {
      nodeID,
      mesh: () => this.membership.mesh,
      ...this.membership.requests("flows"),
    };
    this.#flows = components.openFlows(peers);
    this.floating = new FloatingAddresses({
      nodeID,
      clock,
      log: log.child("floating"),
      keeper: components.keeper,
      gossip: this.membership.floating,
      lan: components.lan ?? new HostLAN(clock),
      flows: this.#flows,
      tunnelProbe: components.tunnelProbe ?? ((node, signal) => tunnelAnswers(node, clock, signal)),
      program: components.floatingProgram,
    });
    this.#gossipKeys = new GossipKeysFile({ nodeID, path: GOSSIP_KEYS_FILE, log });
    this.#diagnosis = new PeerDiagnosis({
      nodeID,
      clock,
      gossip: this.membership,
      onProblems: (problems) => this.#session?.reportPeerProblems(problems),
      onTunnel: (isBroken) => this.agent.setTunnelBroken(isBroken),
    });
    const { imageStore: store } = components;
    const archives = new ImageArchives(join(init.dataDir, "agent", "images"));
    const path = join(init.dataDir, "agent", "release-images.json");
    this.images = new NodeImages({ store, archives, path, clock, log: log.child("images") });
    this.agent = new Agent(
      {
        ...components,
        gossip: this.membership,
        floating: this.floating,
        images: this.images,
        proxy: components.openProxy(),
      },
      {
        nodeID,
        hostname: hostname(),
        dataDir: init.dataDir,
        secretsDir: SECRETS_DIRECTORY,
        zone: init.zone,
        nat: init.nat,
        publishDefault: init.publishDefault,
        onRemoved: init.onRemoved,
        onRole: init.onRole,
      },
    );
    this.renewer = new CertificateRenewer({
      certificates: init.certificates,
      managers: () => this.#managers,
      clock,
      random,
      log,
    });
  }

  /** Starts the agent. Resolves when the agent works. The session begins when the Engine has described this host. */
  async start(): Promise<void> {
    await this.#flows.start();
    await this.floating.start();
    await this.agent.start();
    this.membership.setKeys(await this.#gossipKeys.read());
    this.#diagnosis.start();
    if (this.#init.isLocked === true) return;
    this.renewer.start();
    void this.agent.description().then((description) => {
      if (this.#stopped) return;
      this.#session = new AgentSession(
        {
          certificates: this.#init.certificates,
          handler: this.agent,
          images: this.images,
          access: {
            connect: (addr) => connectForRelay(addr, this.#init.certificates),
            containerOf: (taskID) => this.agent.containerOf(taskID),
            usage: () => this.agent.queries.usage(),
            volumes: this.#components.engine,
            serve: this.#init.serveTask,
            serveFiles: this.#init.serveFiles,
          },
          clock: this.#components.clock,
          random: this.#components.random,
          log: this.#components.log.child("session"),
          meters: this.#components.meters,
        },
        {
          managers: this.#managersNow(),
          description,
          advertiseAddr: this.#init.advertiseAddr,
          addressProblem: this.#init.addressProblem,
          dataPathAddr: this.#init.dataPathAddr,
          onManagers: (managers, foundAt) => {
            const advertised = managers.map(({ addr }) => addr);
            this.#search.setManagers(advertised);
            this.#managers = rememberedManagers(advertised, [foundAt, ...this.#managers]);
            // Only the leader decides about dead nodes, and it has this node's session.
            const leader = managers.find(({ addr }) => addr === foundAt);
            this.membership.endpoints.setManagers(
              (leader ? [leader] : managers).map(({ nodeID }) => nodeID),
            );
            this.#init.onManagers(managers, foundAt);
          },
          onNetworks: (networks) => {
            this.#networks = networks;
          },
          onTrust: (trust) => this.renewer.follow(trust),
          onGossipKeys: (keys) => {
            this.membership.setKeys(keys);
            void this.#gossipKeys.write(keys);
          },
          reconnectSpreadMs: () => this.membership.memberCount * RETURN_MS,
          undecryptableHosts: () => this.membership.undecryptableHosts(),
          onConnected: (isConnected, addr) => {
            const connect = () =>
              connectToManager({ addr }, IMAGE_PROTOCOL, this.#init.certificates);
            this.images.setLeader(isConnected ? connect : undefined);
            this.membership.endpoints.setConnected(isConnected);
            if (!isConnected) return this.#search.start();
            this.#search.stop();
            this.#firstSession.resolve();
            this.#diagnosis.reportAll();
          },
        },
      );
      this.agent.reports.setReporter(this.#session);
      this.agent.attachments.setClient(this.#session);
      this.#session.start();
      this.#search.start();
    });
  }

  /** Resolves when this node has had a session with a manager, when it stops, or after this time. */
  async connected(withinMs: number): Promise<void> {
    await within(this.#components.clock, withinMs, this.#firstSession.promise);
  }

  /**
   * The managers' present addresses. The gossip may have noticed that a manager moved before this session existed, because
   * the Engine can take long to answer.
   */
  #managersNow(): readonly string[] {
    const now = this.#managers.map((addr) =>
      elsewhere(addr, this.membership.currentAddress(hostOf(addr))),
    );
    return [...new Set([...this.#managers, ...now])];
  }

  /** Reports that a manager answers at this `address:port`. A node without a session connects to it at once. */
  tryManager(addr: string): void {
    this.#managers = rememberedManagers([addr], this.#managers);
    this.#session?.tryManager(addr);
  }

  get hasSession(): boolean {
    return this.#session?.isOpen === true;
  }

  /** Opens a connection to the container of a task on any node. */
  reachTask(taskID: string): Duplex {
    if (this.#session === undefined) throw new UnavailableError(NO_LEADER_SESSION);
    return this.#session.reachTask(taskID);
  }

  /** Gets a certificate for this role. */
  async renewCertificate(role: NodeRole): Promise<void> {
    if (this.#init.certificates.identity.role === role) return;
    await this.renewer.renew(role);
  }

  pullImage(image: string, registryAuth: string | undefined, signal: AbortSignal): Promise<void> {
    const onAdded = () => this.images.notePull(image);
    return this.#components.engine.ensureImage(image, { registryAuth, signal, onAdded });
  }

  /** Stops the components. Containers, kernel state and keeper stay as they are. */
  async stop(): Promise<void> {
    this.#stopped = true;
    this.#firstSession.resolve();
    await stopAll([
      () => this.#session?.stop(),
      () => this.#search.stop(),
      () => this.images.stop(),
      () => this.#diagnosis.stop(),
      () => this.floating.stop(),
      () => this.#flows.stop(),
      () => this.membership.stop(),
      () => this.renewer.stop(),
      () => this.agent.stop(),
    ]);
  }

  /** Moves the node's addresses and ends its tasks at the host's shutdown, while the node can still report that. */
  async endTasks(): Promise<void> {
    await this.floating.passOn();
    await this.agent.departure.endTasks();
  }

  /** This node's metrics as a member. */
  async metrics(): Promise<readonly MetricFamily[]> {
    const isOpen = this.#session?.isOpen === true;
    return [
      metric("weft_session_up", Number(isOpen)),
      ...certificateFamilies(this.#init.certificates),
      ...gossipFamilies(this.gossip()),
      ...this.floating.metrics(),
      ...(await this.agent.queries.metrics()),
    ];
  }

  /** The reason why managers refuse this node's certificate, and the fix. Empty if they accept it. */
  get certificateProblem(): string {
    return this.#session?.certificateProblem ?? "";
  }

  /** The cluster's networks that this node shows, as the managers sent them last. */
  get networks(): readonly Network[] {
    return this.#networks;
  }

  /** The state of the gossip, and the problems between this node and its peers. */
  gossip(): GossipReport {
    const report = this.membership.report();
    return {
      ...report,
      peerProblems: this.#diagnosis.withTunnelProblems(report.peerProblems),
    };
  }

  /**
   * Leaves the cluster: reports that to a manager if one is reachable, ends all tasks, and removes the mesh from this
   * host's kernel.
   */
  async leave(): Promise<void> {
    await this.floating.leave();
    // The gossip leaves next. When a manager knows that the node leaves, the other nodes get a new key and ignore its
    // messages.
    await this.membership.leave();
    await this.#session?.leave();
    await this.#gossipKeys.forget();
    await this.agent.clear();
    await this.images.clear();
    await this.stop();
    await this.#flows.reset();
    await this.#components.datapath.reset();
    // A keeper that died meanwhile would return with the ports of its state file.
    await this.#components.ensureKeeper();
    await this.#components.keeper.reservePorts([]);
  }
}
