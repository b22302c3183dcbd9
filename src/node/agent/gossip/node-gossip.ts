/**
 * Announcements between nodes without a manager: dead nodes, and endpoints that are gone, draining or ready. Only
 * managers create endpoints.
 *
 *     a node announces its own endpoints ─▶ always applies
 *     a node is dead ─▶ managers are informed; without a manager, its silent endpoints are hidden
 *     only this node does not reach another one ─▶ its silent endpoints get no new connections here if there are others
 */

import { isDeepStrictEqual } from "node:util";
import type { Clock } from "../../../base/clock.ts";
import { stopAll } from "../../../base/lifecycle.ts";
import type { Logger } from "../../../base/logger.ts";
import type { EndpointProbe } from "../../../base/net/endpoint-probe.ts";
import type { Random } from "../../../base/random.ts";
import type { GossipReport } from "../../../shared/mesh/gossip-report.ts";
import type { Mesh, MeshNode } from "../../../shared/mesh/mesh.ts";
import type { PeerProblem } from "../../../shared/protocol/assignment.ts";
import type { FloatingGossip } from "../../floating/elections.ts";
import type { Address } from "../../gossip/address.ts";
import type { AnnouncedEndpoint } from "../../gossip/endpoint-announcements.ts";
import { EndpointBook } from "../../gossip/endpoint-book.ts";
import type { MemberState } from "../../gossip/messages.ts";
import type { Member, MemberChange } from "../../gossip/swim-state.ts";
import type { Timings } from "../../gossip/timings.ts";
import type { Transport } from "../../gossip/transport.ts";
import { EndpointCorrections } from "./endpoint-corrections.ts";
import { GossipLag } from "./lag.ts";
import { GossipMember } from "./member.ts";
import { gossipReport } from "./report.ts";
import { GossipRequests, type RequestChannel, type Topic } from "./requests.ts";

export interface NodeGossipComponents {
  readonly nodeID: string;
  readonly hostname: string;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Logger;
  /** `suspected`: a node does not answer the other members. `dead`: they have declared it dead, or it has left. */
  readonly onMembership: (nodeID: string, change: "suspected" | "dead") => void;
  /**
   * A node that was dead or suspected is back. `members` is the size of the cluster, `assigned` the node's address in the
   * managers' mesh.
   */
  readonly onReturned: (host: string, members: number, assigned: string | undefined) => void;
  /** The host's address to which a router translates the advertised one. Any address when absent. */
  readonly listenHost?: string | undefined;
  readonly probe?: EndpointProbe;
  readonly transport?: (bind: Address) => Transport;
  readonly timings?: Timings;
}

/** The part of the gossip that the agent uses. */
export interface AgentGossip {
  readonly endpoints: Pick<
    EndpointCorrections,
    "restoreHidden" | "restoreReady" | "starting" | "overrides" | "onOverrides"
  >;
  setMesh(mesh: Mesh): void;
  /** Sets this node's announcements about its own endpoints. */
  setOwn(own: readonly AnnouncedEndpoint[]): void;
}

export class NodeGossip implements AgentGossip {
  readonly #components: NodeGossipComponents;
  readonly #book: EndpointBook;
  readonly #member: GossipMember;
  readonly endpoints: EndpointCorrections;
  readonly #requests = new GossipRequests(() => this.#member.node);
  readonly #lag = new GossipLag();
  #mesh: Mesh | undefined;
  #own: readonly AnnouncedEndpoint[] = [];
  #onClaims: ((hasReturned: boolean) => void) | undefined;

  constructor(components: NodeGossipComponents) {
    const { nodeID, hostname, clock, random, probe, transport, timings } = components;
    const log = components.log.child("gossip");
    this.#components = components;
    this.#book = new EndpointBook(nodeID, clock.now());
    this.#member = new GossipMember({
      nodeID,
      hostname,
      clock,
      random,
      log,
      application: {
        onAnnouncement: (payload) => this.#learn(payload),
        state: () => this.#book.state(),
        onState: (state) => this.#learn(state),
        onDigest: (node, digest) => this.#onDigest(node, digest),
        onRequest: (payload) => this.#requests.answer(payload),
      },
      onBegin: () => this.#sendDigest(),
      onChange: (change, member) => this.#onChange(change, member),
      listenHost: components.listenHost,
      transport,
      timings,
    });
    this.endpoints = new EndpointCorrections({
      nodeID,
      clock,
      log,
      probe,
      stateOf: (id) => this.#stateOf(id),
      announcedBy: (id) => (id === nodeID ? this.#own : this.#book.announcedBy(id)),
    });
  }

  async stop(): Promise<void> {
    await stopAll([() => this.#member.stop(), () => this.endpoints.stop()]);
  }

  /** Announces that this node leaves for good, and stops. */
  async leave(): Promise<void> {
    await this.#member.leave();
    await this.stop();
  }

  setKeys(keys: readonly Uint8Array[]): void {
    this.#member.setKeys(keys);
  }

  setMesh(mesh: Mesh): void {
    this.#mesh = mesh;
    const nodeIDs = new Set(mesh.nodes.map(({ nodeID }) => nodeID));
    this.#book.setNodes(nodeIDs);
    this.#lag.keep(nodeIDs);
    this.#sendDigest();
    this.#member.setMesh(mesh);
    this.endpoints.setMesh(mesh);
  }

  setOwn(own: readonly AnnouncedEndpoint[]): void {
    if (isDeepStrictEqual(own, this.#own)) return;
    this.#own = own;
    this.#announce(this.#book.setOwn(own));
    this.endpoints.decide();
  }

  /** The gossip as floating addresses use it. */
  get floating(): FloatingGossip {
    return {
      isRunning: () => this.#member.node !== undefined,
      stateOf: (nodeID) => this.#stateOf(nodeID),
      answers: async (nodeID) => (await this.#member.node?.answers(nodeID)) === true,
      claimsOf: (nodeID) => this.#book.claimsOf(nodeID),
      setClaims: (claims) => this.#announce(this.#book.setClaims(claims)),
      watch: (callback) => {
        this.#onClaims = callback;
      },
    };
  }

  /** Requests of one topic, from and to single nodes. */
  requests(topic: Topic): RequestChannel {
    return this.#requests.channel(topic);
  }

  /** The managers' mesh. */
  get mesh(): Mesh | undefined {
    return this.#mesh;
  }

  /** The number of nodes in the managers' mesh. */
  get memberCount(): number {
    return this.#mesh?.nodes.length ?? 0;
  }

  /** IDs of the tasks that another node has announced as gone. */
  goneTasks(nodeID: string): readonly string[] {
    const gone = this.#book.announcedBy(nodeID).filter(({ state }) => state === "gone");
    return gone.map(({ taskID }) => taskID);
  }

  /** Whether the member answers, directly or through other members. */
  isAlive(nodeID: string): boolean {
    return this.#stateOf(nodeID) === "alive";
  }

  report(): GossipReport {
    const { node, problem } = this.#member;
    const now = this.#components.clock.monotonic();
    const { disputed } = this.endpoints;
    return gossipReport(node, problem, (nodeID) => this.#lag.of(nodeID), now, disputed);
  }

  /**
   * The present address of the node that has this address in the managers' mesh. The same address if the gossip does not
   * know the node.
   */
  currentAddress(assigned: string): string {
    const node = this.#mesh?.nodes.find(({ underlayAddress }) => underlayAddress === assigned);
    return this.#member.node?.member(node?.nodeID ?? "")?.address.host ?? assigned;
  }

  /** Hosts whose packets no key decrypts. */
  undecryptableHosts(): readonly string[] {
    return this.#member.node?.undecryptableHosts() ?? [];
  }

  /** Members that should answer. */
  peers(): readonly MeshNode[] {
    const { nodeID: self } = this.#components;
    return (this.#mesh?.nodes ?? []).filter(({ nodeID, down }) => {
      const state = this.#stateOf(nodeID);
      return nodeID !== self && down !== true && (state === "alive" || state === undefined);
    });
  }

  /** Problems between this node and its peers. For unknown hosts there are only counters. */
  problems(): readonly PeerProblem[] {
    const { node, problem } = this.#member;
    if (problem !== "") return [{ kind: "silent", peer: this.#components.nodeID, detail: problem }];
    // A host that has joined again has the address of its former node.
    const nodes = (this.#mesh?.nodes ?? []).toSorted((a, b) => rank(a) - rank(b));
    const byHost = new Map(nodes.map((each) => [each.underlayAddress, each.nodeID]));
    return (node?.peerProblems() ?? []).flatMap(({ kind, host, node: name }): PeerProblem[] => {
      if (kind === "name") return name === undefined ? [] : [{ kind, peer: name, detail: host }];
      const peer = byHost.get(host);
      return peer === undefined ? [] : [{ kind, peer }];
    });
  }

  /**
   * New announcements are passed on. memberlist leaves that to the application. Most announcements arrive more than once.
   */
  #learn(bytes: Buffer): void {
    const { revision } = this.#book;
    const fresh = this.#book.learn(bytes, this.#components.clock.now());
    if (this.#book.revision === revision) return;
    for (const { key, payload } of fresh) this.#member.node?.broadcast(key, payload);
    this.#sendDigest();
    this.#onClaims?.(false);
    this.endpoints.decide();
  }

  #onDigest(node: string, digest: Buffer): void {
    this.endpoints.noteAnswer(node, digest.length > 0);
    const finding = this.#book.compare(node, digest);
    if (finding === undefined) return;
    const isDue = this.#lag.note(node, finding, this.#components.clock.monotonic());
    if (isDue) this.#member.node?.exchange(node);
  }

  #onChange(change: MemberChange, { node, address }: Member): void {
    const { onMembership, onReturned } = this.#components;
    if (change === "joined" || change === "recovered") {
      const assigned = this.#mesh?.nodes.find(({ nodeID }) => nodeID === node)?.underlayAddress;
      const isItself = assigned === address.host || !this.#isDouble(node);
      if (isItself) onReturned(address.host, this.#member.node?.members().length ?? 0, assigned);
    }
    if (change === "suspected") onMembership(node, "suspected");
    if (change === "failed" || change === "left") onMembership(node, "dead");
    // The probes of its endpoints have their result already, and the next round may take 400 ms.
    if (change === "failed") this.endpoints.decide();
    this.endpoints.noteMemberChange();
    this.#onClaims?.(change === "joined");
  }

  /** Whether two hosts use the node's certificate. The second host's address is no move of the node. */
  #isDouble(nodeID: string): boolean {
    const peerProblems = this.#member.node?.peerProblems() ?? [];
    return peerProblems.some(({ kind, node }) => kind === "name" && node === nodeID);
  }

  /** An announcement that is too long for a packet is absent. The digest then starts an exchange. */
  #announce(announcement: Buffer | undefined): void {
    if (announcement !== undefined) this.#member.node?.broadcast(EndpointBook.key, announcement);
    this.#sendDigest();
  }

  #sendDigest(): void {
    this.#member.node?.setDigest(this.#book.digest());
  }

  #stateOf(nodeID: string): MemberState | undefined {
    return this.#member.node?.member(nodeID)?.state;
  }
}

/** Nodes that are down come first. */
function rank({ down }: MeshNode): number {
  return down === true ? 0 : 1;
}
