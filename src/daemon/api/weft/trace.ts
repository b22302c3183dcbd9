/**
 * `/weft/trace` follows the first packet of a new connection, hop by hop. Each node on the path reports what its kernel
 * does with the packet. If the kernel should do something else, the node reports that too. Docker's API has no such
 * request.
 */
import { isIPv6 } from "node:net";
import { hostOf, withPort } from "../../../base/net/host-port.ts";
import type { Snapshot } from "../../../manager/store/store.ts";
import type { Node } from "../../../shared/cluster/objects.ts";
import { taskName } from "../../../shared/cluster/task-names.ts";
import {
  HOPS_MAX,
  type HostTrace,
  type Outcome,
  PATHS_MAX,
  type TracedPath,
  type TraceQuestion,
} from "../../../shared/mesh/trace-result.ts";
import type { NodeTrace } from "../../../shared/protocol/assignment.ts";
import type { Answer, ApiCall } from "../request/call.ts";
import { requireLeaderForMember } from "../request/manager.ts";
import { whyUnanswered } from "./trace-clients.ts";
import { connectionNotes, isPublishedAt, portNotes, whyNot } from "./trace-reasons.ts";
import { readTracedPacket, type TracedPacket, taskAt } from "./traced-packet.ts";

/** The maximum number of paths in an answer. A faulty node may report any number of paths that lead back to itself. */
const PATHS_FOLLOWED_MAX = PATHS_MAX * HOPS_MAX;

export interface TraceAnswer {
  readonly Client: string;
  /** The node that gets the packet first. */
  readonly Entry: string;
  readonly Destination: string;
  readonly Port: number;
  readonly Protocol: string;
  /** The state of the port and of its known connections on the entry node. */
  readonly Notes: readonly string[];
  readonly Ways: readonly TracePathAnswer[];
  /** The counters of flow offload on the nodes of these paths. They cover all traffic. Version 0.2.0 has none. */
  readonly Offload?: readonly TraceOffloadAnswer[];
}

export interface TraceOffloadAnswer {
  readonly NodeID: string;
  readonly Hostname: string;
  /** `ports` for published ports, `overlays` for overlay networks. */
  readonly Path: string;
  readonly Reason: string;
  readonly Packets: number;
}

export interface TracePathAnswer {
  /** The number of equally likely paths of which this is one. */
  readonly OneOf: number;
  readonly Hops: readonly TraceHopAnswer[];
  readonly End: {
    readonly Kind: Outcome["kind"] | "silent" | "circles";
    /** The outcome in a sentence for the user. */
    readonly Why: string;
  };
}

export interface TraceHopAnswer {
  readonly NodeID: string;
  readonly Hostname: string;
  readonly Steps: readonly string[];
  /** The steps that the kernel should take. Absent if it takes them. */
  readonly Wanted?: readonly string[];
  /** Reasons why the steps may be wrong: an outdated revision, or rules that are not Weft's. */
  readonly Notes: readonly string[];
}

function offloadOf(node: Node, { offload = [] }: HostTrace): readonly TraceOffloadAnswer[] {
  const named = { NodeID: node.id, Hostname: hostnameOf(node) };
  return offload.map(({ path, reason, packets }) => ({
    ...named,
    Path: path,
    Reason: reason,
    Packets: packets,
  }));
}

export async function tracePacket(call: ApiCall): Promise<Answer> {
  const manager = requireLeaderForMember(call.context);
  const snapshot = manager.store.view();
  const asked = readTracedPacket(snapshot, call.query);
  const tracer = new Tracer(snapshot, asked, (nodeID, packet) => manager.traceOn(nodeID, packet));
  return { status: 200, body: await tracer.answer() };
}

type AskNode = (nodeID: string, packet: TraceQuestion) => Promise<NodeTrace>;

class Tracer {
  readonly #snapshot: Snapshot;
  readonly #asked: TracedPacket;
  readonly #ask: AskNode;
  /** The nodes' answers by node and packet. Paths may split and join again, and each node traces a packet only once. */
  readonly #answers = new Map<string, Promise<NodeTrace>>();
  #notes: readonly string[] = [];
  /** By the ID of the node. */
  readonly #offload = new Map<string, readonly TraceOffloadAnswer[]>();
  /** The number of paths that were followed. */
  #paths = 0;

  constructor(snapshot: Snapshot, asked: TracedPacket, ask: AskNode) {
    this.#snapshot = snapshot;
    this.#asked = asked;
    this.#ask = ask;
  }

  async answer(): Promise<TraceAnswer> {
    const { client, entry, first, question } = this.#asked;
    const paths = await this.#follow(first, question, []);
    return {
      Client: client,
      Entry: hostnameOf(entry),
      Destination: question.destination,
      Port: question.port,
      Protocol: question.protocol,
      Notes: this.#notes,
      Ways: paths,
      Offload: [...this.#offload.values()].flat(),
    };
  }

  async #follow(
    node: Node,
    question: TraceQuestion,
    before: readonly TraceHopAnswer[],
  ): Promise<readonly TracePathAnswer[]> {
    const { trace, revision } = await this.#askOnce(node, question);
    const end = (Kind: TracePathAnswer["End"]["Kind"], Why: string) => [
      { OneOf: 1, Hops: before, End: { Kind, Why } },
    ];
    if (trace === undefined) {
      return end(
        "silent",
        `${hostnameOf(node)} does not answer, so its kernel's rules are unknown`,
      );
    }
    this.#offload.set(node.id, offloadOf(node, trace));
    if (before.length >= HOPS_MAX) return end("circles", "the nodes forward the packet in a loop");
    if (node.id === this.#asked.entry.id && this.#notes.length === 0) {
      this.#notes = [
        ...portNotes(trace.port, question, hostnameOf(node)),
        ...connectionNotes(trace.known ?? [], hostnameOf(node)),
      ];
    }
    const paths: TracePathAnswer[] = [];
    for (const [index, path] of trace.ways.entries()) {
      this.#paths += 1;
      if (this.#paths > PATHS_FOLLOWED_MAX) {
        return [...paths, ...end("circles", "there are too many ways to follow")];
      }
      const hop = this.#hop(node, path, trace, index, revision);
      const further = await this.#further(node, path, trace, question, [...before, hop]);
      paths.push(...further.map((one) => ({ ...one, OneOf: one.OneOf * trace.endpoints })));
    }
    return paths;
  }

  #askOnce(node: Node, question: TraceQuestion): Promise<NodeTrace> {
    const key = `${node.id} ${JSON.stringify(question)}`;
    const answer = this.#answers.get(key) ?? this.#ask(node.id, question);
    this.#answers.set(key, answer);
    return answer;
  }

  async #further(
    node: Node,
    { outcome }: TracedPath,
    trace: HostTrace,
    question: TraceQuestion,
    hops: readonly TraceHopAnswer[],
  ): Promise<readonly TracePathAnswer[]> {
    const { entry } = this.#asked;
    if (outcome.kind === "tunnel") {
      const next = this.#snapshot.get("node", outcome.to);
      const { from, ...packet } = outcome.packet;
      const etherSource = "host" in from ? (from.etherSource ?? "") : "";
      if (next !== undefined) {
        return await this.#follow(next, { ...packet, from: { kind: "tunnel", etherSource } }, hops);
      }
    }
    if (outcome.kind === "gone" && node.id !== entry.id && question.from.kind === "task") {
      const { source } = outcome;
      return await this.#follow(entry, { ...question, source, from: { kind: "uplink" } }, hops);
    }
    if (outcome.kind === "process" && isProxied(trace, question)) {
      return await this.#followProxied(node, question, hops);
    }
    const unanswered =
      outcome.kind === "task" ? whyUnanswered(this.#snapshot, this.#asked, outcome) : undefined;
    if (unanswered !== undefined) {
      return [{ OneOf: 1, Hops: hops, End: { Kind: "dropped", Why: unanswered } }];
    }
    const Why = this.#why(outcome, trace, question, hostnameOf(node));
    return [{ OneOf: 1, Hops: hops, End: { Kind: outcome.kind, Why } }];
  }

  /** Follows the connection from the userspace proxy to the mesh. It starts in a local process. */
  async #followProxied(
    node: Node,
    question: TraceQuestion,
    hops: readonly TraceHopAnswer[],
  ): Promise<readonly TracePathAnswer[]> {
    const { clientPort: _theirs, ...packet } = question;
    const to = withPort(LOOPBACK, question.port);
    // The host's INPUT rules apply to connections that the userspace proxy accepts, but not to forwarded packets. Local
    // clients use the interface lo.
    const may = question.from.kind === "process" ? "" : ", if the host's own INPUT rules let it in";
    const step = `forwarded by its keeper to ${to}${may}: ${proxyReason(question)}`;
    const last = hops.at(-1);
    const proxied = last === undefined ? [] : [{ ...last, Steps: [...last.Steps, step] }];
    const own = {
      ...packet,
      from: { kind: "process" },
      source: LOOPBACK,
      destination: LOOPBACK,
    } as const;
    return await this.#follow(node, own, [...hops.slice(0, -1), ...proxied]);
  }

  #why(outcome: Outcome, trace: HostTrace, question: TraceQuestion, hostname: string): string {
    if (outcome.kind !== "task") return whyNot(outcome, trace.port, question, hostname);
    const task = taskAt(this.#snapshot, hostOf(outcome.to));
    const name = task === undefined ? "a task" : `task ${taskName(task)}`;
    return `${name} at ${outcome.to} sees the client ${outcome.seenAs} and answers through ${this.#named(outcome.replyThrough)}`;
  }

  #hop(
    node: Node,
    path: TracedPath,
    trace: HostTrace,
    index: number,
    revision: number,
  ): TraceHopAnswer {
    const wanted = trace.wanted === undefined ? undefined : trace.wanted[index];
    const isSame = trace.wanted === undefined || JSON.stringify(wanted) === JSON.stringify(path);
    const lag =
      trace.revision === revision
        ? []
        : [`its kernel is at revision ${trace.revision} of ${revision}`];
    const strange = trace.unknown.map((chain) => `chain ${chain} has rules of another program`);
    return {
      NodeID: node.id,
      Hostname: hostnameOf(node),
      Steps: this.#steps(node, path.steps),
      ...(isSame ? {} : { Wanted: this.#wantedSteps(node, wanted) }),
      Notes: [...lag, ...strange],
    };
  }

  #wantedSteps(node: Node, wanted: TracedPath | undefined): readonly string[] {
    if (wanted === undefined) return ["forward the packet in another way"];
    return [...this.#steps(node, wanted.steps), `result: ${wanted.outcome.kind}`];
  }

  #steps(node: Node, steps: readonly string[]): readonly string[] {
    const prefix = `${node.id}: `;
    return steps.map((step) =>
      this.#named(step.startsWith(prefix) ? step.slice(prefix.length) : step),
    );
  }

  /** Replaces node IDs by hostnames, because IDs are hard to read. */
  #named(text: string): string {
    let named = text;
    for (const node of this.#snapshot.list("node")) {
      named = named.replaceAll(node.id, hostnameOf(node));
    }
    return named;
  }
}

/** The IPv4 address at which the userspace proxy reaches the mesh. */
const LOOPBACK = "127.0.0.1";

/** Whether the userspace proxy accepts the connection and has a destination for it. */
function isProxied({ port }: HostTrace, { destination }: TraceQuestion): boolean {
  return isIPv6(destination) && port.held && port.answered && isPublishedAt(port, destination);
}

function proxyReason({ source, destination }: TraceQuestion): string {
  if (source.startsWith("fe80:")) return `the kernel cannot forward packets from ${source}`;
  const isOwn = destination === "::1" || destination.startsWith("fe80:");
  return isOwn
    ? `the kernel cannot forward packets to ${destination}`
    : "no live task serves the port over IPv6";
}

function hostnameOf(node: Node): string {
  return node.description?.hostname ?? node.id;
}
