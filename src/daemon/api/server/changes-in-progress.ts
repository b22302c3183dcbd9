/** The requests that may change something and have no answer yet. Their clients cannot safely repeat them. */
import type { IncomingMessage, ServerResponse } from "node:http";

export class ChangesInProgress {
  readonly #answers = new Set<Promise<void>>();

  note({ method }: IncomingMessage, response: ServerResponse): void {
    if (method === "GET" || method === "HEAD") return;
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#answers.add(promise);
    response.once("close", () => {
      this.#answers.delete(promise);
      resolve();
    });
  }

  /** Resolves when all have their answers, including those that arrive meanwhile. */
  async answered(): Promise<void> {
    while (this.#answers.size > 0) await Promise.all(this.#answers);
  }
}
