/** The names of the host's links. The kernel lists them again only after an event. */
import { linkNames } from "../../../kernel/routes/links.ts";

export class KnownLinks {
  /** Undefined after an event. */
  #names: ReadonlySet<string> | undefined;
  #events = 0;

  get names(): ReadonlySet<string> {
    return (this.#names ??= linkNames());
  }

  /** The number of events so far. */
  get events(): number {
    return this.#events;
  }

  /** A link was added, changed or deleted. */
  noteEvent(): void {
    this.#names = undefined;
    this.#events += 1;
  }
}
