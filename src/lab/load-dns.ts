/** A load's DNS queries over UDP. A query without an answer is repeated, as resolvers do. */
import { createSocket, type Socket } from "node:dgram";
import { hostOf } from "../base/net/host-port.ts";
import { isOfIPv6 } from "../base/net/ip-address.ts";
import { decodeRecords, encodeQuestion } from "./dns-worker.ts";
import { type Asking, failedWith, type LoadPlan, type Outcome } from "./load-plan.ts";

/** The lab's DNS server answers this query with its task's name. */
const QUESTION = { name: "task.test", type: "TXT" } as const;
const TIMEOUT = "timeout";
/** Three attempts in all, as with dig. */
const RETRIES_MAX = 2;
const ID_MAX = 65_535;

/** With `keepAlive` a client sends all queries to a server from one port: they are one flow. */
export function dnsAsking({ keepAlive, timeoutMs }: LoadPlan): Asking {
  const kept = new Map<string, Client>();
  return {
    ask: async (url) => {
      const client = kept.get(url.host) ?? new Client(url);
      if (keepAlive) kept.set(url.host, client);
      try {
        return await client.ask(timeoutMs);
      } finally {
        if (!keepAlive) client.close();
      }
    },
    close: () => {
      for (const client of kept.values()) client.close();
    },
  };
}

class Client {
  readonly #socket: Socket;
  readonly #connected: Promise<void>;
  #id = 0;
  #answer: (outcome: Outcome) => void = () => {};

  constructor({ host, port }: URL) {
    const address = hostOf(host);
    this.#socket = createSocket(isOfIPv6(address) ? "udp6" : "udp4");
    // Only a connected socket reports a closed port as an error.
    this.#connected = new Promise((resolve) =>
      this.#socket.connect(Number(port), address, resolve),
    );
    this.#socket.on("error", (error: NodeJS.ErrnoException) =>
      this.#answer(failedWith(error.code ?? error.message)),
    );
    this.#socket.on("message", (reply) => {
      // A late answer to an abandoned query is ignored.
      if (reply.readUInt16BE(0) !== this.#id) return;
      this.#answer({
        ...failedWith(""),
        error: undefined,
        firstLine: decodeRecords(reply)[0] ?? "",
      });
    });
  }

  async ask(timeoutMs: number): Promise<Outcome> {
    await this.#connected;
    for (let retries = 0; ; retries++) {
      const outcome = await this.#askOnce(timeoutMs);
      if (outcome.error !== TIMEOUT || retries === RETRIES_MAX) return { ...outcome, retries };
    }
  }

  async #askOnce(timeoutMs: number): Promise<Outcome> {
    this.#id = (this.#id % ID_MAX) + 1;
    const { promise, resolve } = Promise.withResolvers<Outcome>();
    this.#answer = resolve;
    const deadline = setTimeout(() => resolve(failedWith(TIMEOUT)), timeoutMs);
    this.#socket.send(encodeQuestion(QUESTION, this.#id));
    const outcome = await promise;
    clearTimeout(deadline);
    return outcome;
  }

  close(): void {
    this.#socket.close();
  }
}
