/** Asks all nodes for the CPU and memory of their tasks. Nothing is stored. */

import { type Clock, within } from "../../base/clock.ts";
import type { NodeUsage } from "../../shared/protocol/assignment.ts";
import type { Usage } from "../../shared/protocol/gen/weft_pb.ts";
import { decodeUsage } from "../../shared/protocol/wire/usage.ts";
import type { NodeSession } from "./node-session.ts";

/** A node without an answer within this is shown as silent. Its measurement takes half a second. */
const ANSWER_MS_MAX = 3_000;

export class UsageSurvey {
  readonly #clock: Clock;
  #question = 0;
  /** By node, for the present question. */
  readonly #waiting = new Map<string, (usage: Usage) => void>();
  #asking: Promise<ReadonlyMap<string, NodeUsage>> | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** By node. Callers at the same time share one survey, so many open pages cost the nodes no more than one. */
  ask(sessions: Iterable<NodeSession>): Promise<ReadonlyMap<string, NodeUsage>> {
    this.#asking ??= this.#askAll([...sessions]).finally(() => {
      this.#asking = undefined;
      this.#waiting.clear();
    });
    return this.#asking;
  }

  onAnswer(nodeID: string, usage: Usage): void {
    if (usage.question === this.#question) this.#waiting.get(nodeID)?.(usage);
  }

  async #askAll(sessions: readonly NodeSession[]): Promise<ReadonlyMap<string, NodeUsage>> {
    const question = ++this.#question;
    const answers = new Map<string, NodeUsage>();
    const asked = sessions.map(async (session) => {
      const { nodeID } = session;
      answers.set(nodeID, "silent");
      const { promise, resolve } = Promise.withResolvers<Usage>();
      this.#waiting.set(nodeID, resolve);
      session.askUsage(question);
      answers.set(nodeID, decodeUsage(await promise));
    });
    await within(this.#clock, ANSWER_MS_MAX, Promise.all(asked));
    return answers;
  }
}
