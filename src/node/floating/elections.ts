/** The elections of all floating addresses, made from the mesh and the gossip. Each is computed again only after a change. */
import { isDeepStrictEqual } from "node:util";
import { onceForEach } from "../../base/data/memo.ts";
import { ingressOf, type Mesh, type MeshNode } from "../../shared/mesh/mesh.ts";
import type { MemberState } from "../gossip/messages.ts";
import { decodeClaims, encodeClaims, type NodeClaims } from "./claims.ts";
import { type Election, electionOf, type Member, orderFor } from "./election.ts";

/** The part of the gossip that floating addresses use. */
export interface FloatingGossip {
  isRunning(): boolean;
  stateOf(nodeID: string): MemberState | undefined;
  /** Whether the node's daemon answers a ping now, whatever its state. Never rejects. */
  answers(nodeID: string): Promise<boolean>;
  /** The same object until the node announces anything else. */
  claimsOf(nodeID: string): Buffer | undefined;
  setClaims(claims: Buffer | undefined): void;
  /** Calls back when a member's state or announcement has changed. */
  watch(callback: (hasReturned: boolean) => void): void;
}

export interface ElectionsComponents {
  readonly nodeID: string;
  readonly gossip: FloatingGossip;
  readonly onChange: () => void;
}

const decoded = onceForEach((bytes: Buffer) => ({ claims: decodeClaims(bytes) }));

export class Elections {
  readonly #components: ElectionsComponents;
  readonly #known = new Map<string, Election>();
  readonly #orders = new Map<string, readonly string[]>();
  #nodes: readonly MeshNode[] = [];
  #own: NodeClaims | undefined;
  /** By ID. Undefined after a change. */
  #members: ReadonlyMap<string, Member> | undefined;
  #wanted: ReadonlyMap<string, readonly string[]> = new Map();
  #returns = 0;

  constructor(components: ElectionsComponents) {
    this.#components = components;
    components.gossip.watch((hasReturned) => {
      if (hasReturned) this.#returns += 1;
      if (this.#own === undefined) return;
      // Most announcements concern only endpoints.
      const before = this.#members;
      if (!hasReturned && before !== undefined && isDeepStrictEqual(before, this.#read())) return;
      this.#forget();
      components.onChange();
    });
  }

  /** By floating address, the names of its services. */
  get wanted(): ReadonlyMap<string, readonly string[]> {
    return this.#wanted;
  }

  /** Counts the members that have joined or returned. */
  get returns(): number {
    return this.#returns;
  }

  /** Undefined until the kernel has a mesh. */
  get self(): MeshNode | undefined {
    return this.#nodes.find(({ nodeID }) => nodeID === this.#components.nodeID);
  }

  /** Returns whether the mesh has changed anything for floating addresses. */
  setMesh(mesh: Mesh): boolean {
    const wanted = new Map<string, string[]>();
    // A loop, because there may be ten thousand services.
    for (const { floating, serviceName } of ingressOf(mesh).services) {
      for (const address of floating ?? []) {
        wanted.set(address, [...(wanted.get(address) ?? []), serviceName]);
      }
    }
    const isUnused = wanted.size === 0 && this.#own === undefined && this.#wanted.size === 0;
    if (isUnused || isDeepStrictEqual([wanted, mesh.nodes], [this.#wanted, this.#nodes])) {
      return false;
    }
    this.#wanted = wanted;
    this.#nodes = mesh.nodes;
    this.#orders.clear();
    this.#forget();
    return true;
  }

  setOwn(claims: NodeClaims | undefined): void {
    if (isDeepStrictEqual(claims, this.#own)) return;
    this.#own = claims;
    this.#forget();
    this.#components.gossip.setClaims(claims && encodeClaims(claims));
  }

  of(address: string): Election {
    const known = this.#known.get(address);
    if (known !== undefined) return known;
    const members = (this.#members ??= this.#read());
    const order = this.#orders.get(address) ?? orderFor(address, this.#nodes);
    const ordered = order.flatMap((nodeID) => members.get(nodeID) ?? []);
    const election = electionOf(address, ordered);
    this.#orders.set(address, order);
    this.#known.set(address, election);
    return election;
  }

  #read(): ReadonlyMap<string, Member> {
    const { nodeID: self, gossip } = this.#components;
    const memberOf = (node: MeshNode): Member => {
      if (node.nodeID === self) return { node, state: "alive", claims: this.#own };
      const bytes = gossip.claimsOf(node.nodeID);
      return { node, state: gossip.stateOf(node.nodeID), claims: bytes && decoded(bytes).claims };
    };
    return new Map(this.#nodes.map((node) => [node.nodeID, memberOf(node)]));
  }

  #forget(): void {
    this.#members = undefined;
    this.#known.clear();
  }
}
