/** Asks a node for a stack's volumes, or to delete a volume. Nothing is stored, so no deletion happens later. */
import { type Clock, within } from "../../base/clock.ts";
import { ConflictError, UnavailableError } from "../../base/errors.ts";
import { plainLine } from "../../base/text/plain-text.ts";
import { VOLUME_REMOVAL } from "../../shared/cluster/nodes/node-features.ts";
import type { Node } from "../../shared/cluster/objects.ts";
import type { NamedVolume } from "../../shared/protocol/assignment.ts";
import type { VolumesAnswer } from "../../shared/protocol/gen/weft_pb.ts";
import type { NodeSession } from "./node-session.ts";

/** The times for a node's answers, after which it counts as silent. The Engine needs long for many files. */
const LIST_MS_MAX = 10_000;
const DELETE_MS_MAX = 130_000;
/** The length at which a node's texts are cut. */
const TEXT_LENGTH_MAX = 500;

/** The open questions to nodes. The errors' texts do not name the node. */
export class VolumeRequests {
  readonly #clock: Clock;
  readonly #sessions: ReadonlyMap<string, NodeSession>;
  /** The callers that wait, by node and question. */
  readonly #waiting = new Map<string, (answer: VolumesAnswer) => void>();
  #question = 0;

  constructor(clock: Clock, sessions: ReadonlyMap<string, NodeSession>) {
    this.#clock = clock;
    this.#sessions = sessions;
  }

  /** The node's volumes that have the stack's label, or one of these names. */
  async list(node: Node, stack: string, names: readonly string[]): Promise<readonly NamedVolume[]> {
    const { volumes } = await this.#ask(node, LIST_MS_MAX, (session, question) =>
      session.listVolumes(question, stack, names),
    );
    return volumes.map((volume) => ({
      name: plainLine(volume.name, TEXT_LENGTH_MAX),
      stack: plainLine(volume.stack, TEXT_LENGTH_MAX),
      hasDevice: volume.hasDevice,
    }));
  }

  async delete(node: Node, volume: string): Promise<void> {
    await this.#ask(node, DELETE_MS_MAX, (session, question) =>
      session.deleteVolume(question, volume),
    );
  }

  onAnswer(nodeID: string, answer: VolumesAnswer): void {
    this.#waiting.get(`${nodeID} ${answer.question}`)?.(answer);
  }

  async #ask(
    node: Node,
    limitMs: number,
    send: (session: NodeSession, question: number) => void,
  ): Promise<VolumesAnswer> {
    const session = this.#sessions.get(node.id);
    if (session === undefined || session.isEnded) throw silence();
    if (node.description?.features?.includes(VOLUME_REMOVAL) !== true)
      throw new UnavailableError("the node needs Weft 0.10.0 or later");
    const question = ++this.#question;
    const key = `${node.id} ${question}`;
    const { promise, resolve } = Promise.withResolvers<VolumesAnswer>();
    this.#waiting.set(key, resolve);
    send(session, question);
    const hasAnswered = await within(this.#clock, limitMs, promise);
    this.#waiting.delete(key);
    if (!hasAnswered) throw silence();
    const answer = await promise;
    if (answer.err !== undefined) throw new ConflictError(plainLine(answer.err, TEXT_LENGTH_MAX));
    return answer;
  }
}

function silence(): UnavailableError {
  return new UnavailableError("the node does not answer");
}
