/** Requests for attachments that no manager has answered yet. */
import type { Clock, Timer } from "../../../base/clock.ts";
import { defined } from "../../../base/data/defined.ts";
import { errorOfCode, SystemError, UnavailableError } from "../../../base/errors.ts";
import { localNetworkOf } from "../../../shared/cluster/networks/network-properties.ts";
import type { AssignedAttachment } from "../../../shared/protocol/assignment.ts";
import type { Attached } from "../../../shared/protocol/gen/weft_pb.ts";
import { decodeNetwork } from "../../../shared/protocol/wire/objects.ts";

/** Docker waits as long, and the error has Docker's text. */
const ANSWER_MS_MAX = 20_000;
const TIMED_OUT =
  "attaching to network failed, make sure your network options are correct and check manager logs: context deadline exceeded";

interface Question {
  readonly resolve: (attachment: AssignedAttachment) => void;
  readonly reject: (error: Error) => void;
  readonly timer: Timer;
}

export class AttachQuestions {
  readonly #clock: Clock;
  readonly #open = new Map<number, Question>();
  #last = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** `send` gets the number of the request. Rejects if no answer comes. */
  ask(send: (question: number) => void): Promise<AssignedAttachment> {
    const question = ++this.#last;
    const { promise, resolve, reject } = Promise.withResolvers<AssignedAttachment>();
    const timer = this.#clock.timer("attach", ANSWER_MS_MAX, () => {
      this.#open.delete(question);
      reject(new SystemError(TIMED_OUT));
    });
    this.#open.set(question, { resolve, reject, timer });
    send(question);
    return promise;
  }

  answer(frame: Attached): void {
    const question = this.#open.get(frame.question);
    if (question === undefined) return;
    this.#open.delete(frame.question);
    question.timer.cancel();
    const { attachmentId: attachmentID, networkId: networkID, networkName, addresses } = frame;
    if (frame.err !== undefined) {
      question.reject(errorOfCode(frame.code, frame.err));
      return;
    }
    try {
      const localNetwork =
        frame.localNetwork.length === 0
          ? undefined
          : localNetworkOf(decodeNetwork(frame.localNetwork));
      const attachment = { attachmentID, networkID, networkName, addresses };
      question.resolve({ ...attachment, ...defined({ localNetwork }) });
    } catch (error) {
      question.reject(error as Error);
    }
  }

  /** The session is over, so its requests get no answer. */
  abandon(): void {
    for (const { reject, timer } of this.#open.values()) {
      timer.cancel();
      reject(new UnavailableError("the connection to the manager was lost: try again"));
    }
    this.#open.clear();
  }
}
