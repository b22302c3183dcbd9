/**
 * `/weft/trace` follows the first packet of a new connection, hop by hop. Each node on the path reports what its kernel
 * does with the packet. If the kernel should do something else, the node reports that too. Docker's API has no such
 * request.
 */
import { isIPv6 } from "node:net";
import { present } from "../../../../base/data/defined.ts";
import { hostOf, withPort } from "../../../../base/net/host-port.ts";
import type { Cause } from "../../../../manager/causes/cause.ts";
import { taskName } from "../../../../shared/cluster/tasks/task-names.ts";
import { portKey } from "../../../../shared/mesh/mesh.ts";
import {
  HOPS_MAX,
  type HostTrace,
  type Outcome,
  PATHS_MAX,
  type TracedPath,
  type TraceQuestion,
} from "../../../../shared/mesh/trace-result.ts";
import type { NodeTrace } from "../../../../shared/protocol/assignment.ts";
import type { Answer, ApiCall } from "../../request/call.ts";
import { floatingAddresses } from "../mesh/floating.ts";
import type { FloatingAddressAnswer } from "../mesh/floating-answer.ts";
import {
  hostnameOf,
  type KnownCluster,
  type KnownNode,
  type MeshSource,
  meshSourceOf,
} from "../mesh/mesh-source.ts";
import { type CauseAnswer, encodeCause } from "../reports/cause-answer.ts";
import { servicePackets } from "./service-packets.ts";
import { whyNotListening, whyUnanswered } from "./trace-clients.ts";
import { connectionNotes, isPublishedAt, portNotes, whyNot } from "./trace-reasons.ts";
import { readTracedPacket, type TracedPacket, taskAt } from "./traced-packet.ts";

/** The maximum number of paths in an answer. A faulty node may report any number of paths that lead back to itself. */
const PATHS_FOLLOWED_MAX = PATHS_MAX * HOPS_MAX;
/** A service's further ports are only counted. */
const PORTS_TRACED_MAX = 10;

/** The answer to a request with `service`. */
export interface ServiceTraceAnswer {
  readonly Service: string;
  /** One for each published port. */
  readonly Traces: readonly TraceAnswer[];
  readonly OmittedPorts: number;
  /** Absent for none. */
  readonly Floating?: readonly FloatingAddressAnswer[];
  readonly Causes: readonly CauseAnswer[];
}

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
  /** The counters of flow offload on the nodes of these paths. They cover all traffic. */
  readonly Offload?: readonly TraceOffloadAnswer[];
  /** The name of the port's service, and its causes that may concern this port. Absent without a service. */
  readonly Service?: string;
  readonly Causes?: readonly CauseAnswer[];
  /** True if one node has answered without a manager. The other nodes were not asked. */
  readonly Local?: true;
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
  /** Its share of new connections. Present while a canary makes the paths unequal, and replaces `OneOf` then. */
  readonly Percent?: number;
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

function offloadOf(node: KnownNode, { offload = [] }: HostTrace): readonly TraceOffloadAnswer[] {
  const named = { NodeID: node.id, Hostname: hostnameOf(node) };
  return offload.map(({ path, reason, packets }) => ({
    ...named,
    Path: path,
    Reason: reason,
    Packets: packets,
  }));
}

export async function tracePacket(call: ApiCall): Promise<Answer> {
  const { query } = call;
  const source = meshSourceOf(call);
  const known = source.known();
  const { backend } = call.context;
  const floating = floatingAddresses(backend);
  const trace = (packet: URLSearchParams) =>
    new Tracer(source, known, readTracedPacket(known, packet, floating)).answer();
  const reference = query.get("service");
  if (reference === null) return { status: 200, body: await trace(query) };
  const { id, name } = known.findService(reference);
  const { mesh } = await source.surveyMesh("traffic");
  const packets = servicePackets(mesh, id, query);
  const traces = await Promise.all(packets.slice(0, PORTS_TRACED_MAX).map(trace));
  const body: ServiceTraceAnswer = {
    Service: name,
    Traces: traces,
    OmittedPorts: packets.length - traces.length,
    ...present({ Floating: floatingAddresses(backend, name) }),
    Causes: known.causesOf(id).map(encodeCause),
  };
  return { status: 200, body };
}

class Tracer {
  readonly #source: MeshSource;
  readonly #known: KnownCluster;
  readonly #asked: TracedPacket;
  /** The nodes' answers by node and packet. Paths may split and join again, and each node traces a packet only once. */
  readonly #answers = new Map<string, Promise<NodeTrace>>();
  #notes: readonly string[] = [];
  /** By the ID of the node. */
  readonly #offload = new Map<string, readonly TraceOffloadAnswer[]>();
  /** The number of paths that were followed. */
  #paths = 0;
  #service: { readonly id: string; readonly name: string } | undefined;

  constructor(source: MeshSource, known: KnownCluster, asked: TracedPacket) {
    this.#source = source;
    this.#known = known;
    this.#asked = asked;
  }

  async answer(): Promise<TraceAnswer> {
    const { client, entry, first, question, isFloating } = this.#asked;
    const held = `${hostnameOf(entry)} holds the floating address ${question.destination}`;
    const paths = await this.#follow(first, question, []);
    return {
      Client: client,
      Entry: hostnameOf(entry),
      Destination: question.destination,
      Port: question.port,
      Protocol: question.protocol,
      Notes: isFloating ? [held, ...this.#notes] : this.#notes,
      Ways: paths,
      Offload: [...this.#offload.values()].flat(),
      ...(this.#service && {
        Service: this.#service.name,
        Causes: this.#causes().map(encodeCause),
      }),
      ...present({ Local: this.#source.isLocal }),
    };
  }

  #causes(): readonly Cause[] {
    const { protocol, port } = this.#asked.question;
    const all = this.#service === undefined ? [] : this.#known.causesOf(this.#service.id);
    return all.filter(({ ports }) => ports.length === 0 || ports.includes(portKey(protocol, port)));
  }

  async #follow(
    node: KnownNode,
    question: TraceQuestion,
    before: readonly TraceHopAnswer[],
  ): Promise<readonly TracePathAnswer[]> {
    const { trace, revision } = await this.#askOnce(node, question);
    const end = (Kind: TracePathAnswer["End"]["Kind"], Why: string) => [
      { OneOf: 1, Hops: before, End: { Kind, Why } },
    ];
    if (trace === undefined) {
      const why = this.#source.isLocal ? "cannot be asked without a manager" : "does not answer";
      return end("silent", `${hostnameOf(node)} ${why}, so its kernel's rules are unknown`);
    }
    this.#offload.set(node.id, offloadOf(node, trace));
    if (before.length >= HOPS_MAX) return end("circles", "the nodes forward the packet in a loop");
    if (node.id === this.#asked.entry.id && this.#notes.length === 0) {
      this.#service = trace.port.service;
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
      paths.push(...further.map((one) => withChance(one, path, trace.endpoints)));
    }
    return paths;
  }

  #askOnce(node: KnownNode, question: TraceQuestion): Promise<NodeTrace> {
    const key = `${node.id} ${JSON.stringify(question)}`;
    const answer = this.#answers.get(key) ?? this.#source.traceOn(node.id, question);
    this.#answers.set(key, answer);
    return answer;
  }

  async #further(
    node: KnownNode,
    { outcome }: TracedPath,
    trace: HostTrace,
    question: TraceQuestion,
    hops: readonly TraceHopAnswer[],
  ): Promise<readonly TracePathAnswer[]> {
    const { entry } = this.#asked;
    if (outcome.kind === "tunnel") {
      const next = this.#known.nodes.find(({ id }) => id === outcome.to);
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
    const End =
      outcome.kind === "task"
        ? this.#endAtTask(outcome, hops)
        : { Kind: outcome.kind, Why: whyNot(outcome, trace.port, question, hostnameOf(node)) };
    return [{ OneOf: 1, Hops: hops, End }];
  }

  /** Follows the connection from the userspace proxy to the mesh. It starts in a local process. */
  async #followProxied(
    node: KnownNode,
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

  /** The rules lead to a task. It serves the client only if no known cause prevents that. */
  #endAtTask(
    outcome: Extract<Outcome, { kind: "task" }>,
    hops: readonly TraceHopAnswer[],
  ): TracePathAnswer["End"] {
    const unanswered = whyUnanswered(this.#known, this.#asked, outcome);
    if (unanswered !== undefined) return { Kind: "dropped", Why: unanswered };
    const task = taskAt(this.#known, hostOf(outcome.to));
    // The mesh does not have the service of a host-mode port.
    this.#service ??= task && { id: task.serviceID, name: task.serviceAnnotations.name };
    const at = `${task === undefined ? "a task" : `task ${taskName(task)}`} at ${outcome.to}`;
    const notListening = task && whyNotListening(task, this.#asked.question.protocol, outcome.to);
    if (notListening !== undefined) return { Kind: "refused", Why: `${at}: ${notListening}` };
    const passed = new Set(hops.map(({ NodeID }) => NodeID));
    const tunnel = this.#causes().find(
      ({ kind, nodeIDs }) => kind === "closed-tunnel" && nodeIDs.some((id) => passed.has(id)),
    );
    if (tunnel !== undefined && passed.size > 1) {
      return { Kind: "silent", Why: `the packet may not reach ${at}: ${tunnel.problem}` };
    }
    const Why = `${at} sees the client ${outcome.seenAs} and answers through ${this.#named(outcome.replyThrough)}`;
    return { Kind: "task", Why };
  }

  #hop(
    node: KnownNode,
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

  #wantedSteps(node: KnownNode, wanted: TracedPath | undefined): readonly string[] {
    if (wanted === undefined) return ["forward the packet in another way"];
    return [...this.#steps(node, wanted.steps), `result: ${wanted.outcome.kind}`];
  }

  #steps(node: KnownNode, steps: readonly string[]): readonly string[] {
    const prefix = `${node.id}: `;
    return steps.map((step) =>
      this.#named(step.startsWith(prefix) ? step.slice(prefix.length) : step),
    );
  }

  /** Replaces node IDs by hostnames, because IDs are hard to read. */
  #named(text: string): string {
    let named = text;
    for (const node of this.#known.nodes) {
      named = named.replaceAll(node.id, hostnameOf(node));
    }
    return named;
  }
}

/** Multiplies the chance of the further path by that of this hop. */
function withChance(further: TracePathAnswer, hop: TracedPath, endpoints: number): TracePathAnswer {
  const OneOf = further.OneOf * endpoints;
  if ((hop.percent ?? further.Percent) === undefined) return { ...further, OneOf };
  const [here, there] = [hop.percent ?? 100 / endpoints, further.Percent ?? 100 / further.OneOf];
  return { ...further, OneOf, Percent: (here * there) / 100 };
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
