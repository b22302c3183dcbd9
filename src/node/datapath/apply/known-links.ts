/** The names of the host's links. The kernel lists them again only after an event, because that costs much for an idle node. */
import type { Clock } from "../../../base/clock.ts";
import { linkNames } from "../../../kernel/routes/links.ts";

/** The links are listed again after this without an event, because no auditor may be listening. */
const LISTED_MS_MAX = 30_000;

export class KnownLinks {
  readonly #clock: Clock;
  /** Undefined after an event. */
  #listed: { readonly names: ReadonlySet<string>; readonly at: number } | undefined;
  #events = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get names(): ReadonlySet<string> {
    const now = this.#clock.monotonic();
    if (this.#listed === undefined || now - this.#listed.at > LISTED_MS_MAX) {
      this.#listed = { names: linkNames(), at: now };
    }
    return this.#listed.names;
  }

  /** The number of events so far. */
  get events(): number {
    return this.#events;
  }

  /** A link was added, changed or deleted. */
  noteEvent(): void {
    this.#listed = undefined;
    this.#events += 1;
  }
}
