/** Runs one check of a password at a time. Routes take turns, and so do a route's clients, so guesses hardly delay others. */
import { Serial } from "../../../base/serial.ts";

/** Further checks are refused. A route with more than `ofBusyRoute` admits only one of each client. */
const WAITING_MAX = { ofClient: 64, ofBusyRoute: 256, ofRoute: 1_024 } as const;

export class CheckQueue {
  readonly #all = new Serial();
  /** Each route and each of its clients has a queue, with one place in the queue above it. */
  readonly #queues = new Map<string, { readonly serial: Serial; waiting: number }>();

  /** Undefined if the check is refused. */
  add<T>(route: string, address: string, check: () => Promise<T>): Promise<T> | undefined {
    const client = `${route} ${address}`;
    const [ofRoute = 0, ofClient = 0] = [route, client].map(
      (key) => this.#queues.get(key)?.waiting,
    );
    const allowed = ofRoute < WAITING_MAX.ofBusyRoute ? WAITING_MAX.ofClient : 1;
    if (ofClient >= allowed || ofRoute >= WAITING_MAX.ofRoute) return undefined;
    return this.#counted(route, (routeQueue) =>
      this.#counted(client, (clientQueue) =>
        clientQueue.run(() => routeQueue.run(() => this.#all.run(check))),
      ),
    );
  }

  #counted<T>(key: string, wait: (serial: Serial) => Promise<T>): Promise<T> {
    const queue = this.#queues.get(key) ?? { serial: new Serial(), waiting: 0 };
    this.#queues.set(key, queue);
    queue.waiting++;
    return wait(queue.serial).finally(() => {
      if (--queue.waiting === 0) this.#queues.delete(key);
    });
  }
}
