/**
 * Asks the nodes for the mesh in their kernels, or for the path of a packet. `weft mesh` and `weft trace` show the answers.
 */
import type { Clock } from "../../base/clock.ts";
import type { KernelMesh, KernelQuestion } from "../../shared/mesh/kernel-mesh.ts";
import type { HostTrace, TraceQuestion } from "../../shared/mesh/trace-result.ts";
import type {
  KernelMesh as KernelMeshFrame,
  TraceAnswer,
} from "../../shared/protocol/gen/weft_pb.ts";
import { decodeHostTrace } from "../../shared/protocol/wire/host-trace.ts";
import { decodeKernelMesh } from "../../shared/protocol/wire/kernel-mesh.ts";

/** A node without an answer within this is shown as silent. */
const ANSWER_MS_MAX = 3_000;

/** The part of a session that takes requests. */
export interface AskedSession {
  readonly nodeID: string;
  askKernelMesh(question: number, what: KernelQuestion): void;
  askTrace(question: number, packet: TraceQuestion): void;
}

export class KernelSurvey {
  readonly #clock: Clock;
  #question = 0;
  readonly #waiting = new Map<string, (mesh: KernelMesh) => void>();
  readonly #tracing = new Map<string, (trace: HostTrace) => void>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** By node. Nodes without an answer are missing. */
  async ask(
    sessions: Iterable<AskedSession>,
    what: KernelQuestion,
  ): Promise<ReadonlyMap<string, KernelMesh>> {
    const answers = new Map<string, KernelMesh>();
    const asked = [...sessions].map((session) => this.#askOne(session, what, answers));
    const late = Promise.withResolvers<void>();
    const timer = this.#clock.timer("kernel-survey", ANSWER_MS_MAX, late.resolve);
    await Promise.race([Promise.all(asked.map(({ answered }) => answered)), late.promise]);
    timer.cancel();
    for (const { key } of asked) this.#waiting.delete(key);
    return answers;
  }

  /** Undefined without an answer. */
  async askTrace(session: AskedSession, packet: TraceQuestion): Promise<HostTrace | undefined> {
    const question = ++this.#question;
    const key = keyOf(session.nodeID, question);
    const { promise, resolve } = Promise.withResolvers<HostTrace | undefined>();
    this.#tracing.set(key, resolve);
    const timer = this.#clock.timer("trace", ANSWER_MS_MAX, () => resolve(undefined));
    session.askTrace(question, packet);
    const trace = await promise;
    timer.cancel();
    this.#tracing.delete(key);
    return trace;
  }

  /** A node's answer about a packet. */
  onTrace(nodeID: string, frame: TraceAnswer): void {
    this.#tracing.get(keyOf(nodeID, frame.question))?.(decodeHostTrace(frame.trace));
  }

  /** A node's answer about its mesh. It may come too late. */
  onAnswer(nodeID: string, frame: KernelMeshFrame): void {
    this.#waiting.get(keyOf(nodeID, frame.question))?.(decodeKernelMesh(frame.mesh));
  }

  #askOne(session: AskedSession, what: KernelQuestion, answers: Map<string, KernelMesh>) {
    const question = ++this.#question;
    const key = keyOf(session.nodeID, question);
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#waiting.set(key, (mesh) => {
      answers.set(session.nodeID, mesh);
      resolve();
    });
    session.askKernelMesh(question, what);
    return { key, answered: promise };
  }
}

function keyOf(nodeID: string, question: number): string {
  return `${nodeID} ${question}`;
}
