/** Counts the requests of clients that each keep one connection. Pure. */

export interface Counts {
  readonly sent: number;
  /** The numbers of lost requests by client and reason, such as "fetch ECONNRESET". */
  readonly losses: Readonly<Record<string, number>>;
}

export function lostOf({ losses }: Counts): number {
  return Object.values(losses).reduce((sum, count) => sum + count, 0);
}

export class Tally {
  readonly #connections: number;
  readonly #answered = new Set<string>();
  /** The connections whose last request is counted. Undefined until `finish`. */
  #finished: Set<string> | undefined;
  readonly #losses: Record<string, number> = {};
  #sent = 0;

  constructor(connections: number) {
    this.#connections = connections;
  }

  /** Counts a request. `loss` is the reason if it was lost. */
  add(client: string, connection: number, loss?: string): void {
    const name = `${client} ${connection}`;
    if (this.#finished?.has(name) === true) return;
    this.#finished?.add(name);
    this.#sent++;
    if (loss === undefined) this.#answered.add(name);
    else this.#losses[`${client} ${loss}`] = (this.#losses[`${client} ${loss}`] ?? 0) + 1;
  }

  /** Whether each connection has had an answer. */
  get isReady(): boolean {
    return this.#answered.size === this.#connections;
  }

  /** Counts one more request of each connection. Without this, a request that hangs would not count as lost. */
  finish(): void {
    this.#finished ??= new Set();
  }

  get isFinished(): boolean {
    return this.#finished?.size === this.#connections;
  }

  get counts(): Counts {
    return { sent: this.#sent, losses: { ...this.#losses } };
  }
}
