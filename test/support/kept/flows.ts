/** One client's TCP connection or UDP flow to server.ts, kept for as long as a test wants. */
import { createSocket } from "node:dgram";
import { connect, isIPv6 } from "node:net";
import { createInterface } from "node:readline";
import { PATIENCE } from "../../../src/lab/patience.ts";

export const FLOW_KINDS = ["talks", "idle", "listens", "datagrams"] as const;
export type FlowKind = (typeof FLOW_KINDS)[number];

export interface FlowInit {
  readonly kind: FlowKind;
  readonly address: string;
  readonly port: number;
  /** The client's own address. The kernel chooses it when absent. */
  readonly source?: string;
  /** The client's own port. Any port when absent. */
  readonly from?: number;
}

/** `changed`: another task answers, or the task sees another port. */
export type Outcome = "alive" | "changed" | "reset" | "silent";

/** The pause between an answer and the next request. */
const TALK_MS = 50 * PATIENCE;
/** A datagram without an answer is followed by the next one after this time. */
const REPEAT_MS = 500 * PATIENCE;

export class KeptFlow {
  readonly init: FlowInit;
  /** The numbers of the datagrams without an answer. */
  readonly #unanswered = new Set<number>();
  readonly #link: { send(): void; close(): void };
  #sent = 0;
  #first: string | undefined;
  #end: Outcome | undefined;
  #next = Promise.withResolvers<void>();
  #timer: NodeJS.Timeout | undefined;

  constructor(init: FlowInit) {
    this.init = init;
    this.#link = init.kind === "datagrams" ? this.#openUDP() : this.#openTCP();
  }

  /** The server's name in the first answer. */
  get task(): string {
    return this.#first?.split(" ")[0] ?? "";
  }

  /** The client's port in the first answer. */
  get seenFrom(): number {
    return Number(this.#first?.split(" ")[2]);
  }

  /** Datagrams without an answer, except the last one. */
  get lost(): number {
    return this.#unanswered.size - Number(this.#unanswered.has(this.#sent));
  }

  /** Waits for new answers. The first one may have been on its way. */
  async check(deadline: Promise<void>): Promise<Outcome> {
    for (let left = this.init.kind === "idle" ? 1 : 2; left > 0 && !this.#end; left--) {
      if (this.init.kind === "idle") this.#link.send();
      const isLate = await Promise.race([
        this.#next.promise.then(() => false),
        deadline.then(() => true),
      ]);
      if (isLate) return "silent";
    }
    return this.#end ?? "alive";
  }

  close(): void {
    clearTimeout(this.#timer);
    this.#link.close();
  }

  #onAnswer(answer: string): void {
    this.#first ??= answer;
    if (answer !== this.#first) this.#end ??= "changed";
    if (this.init.kind === "talks" || this.init.kind === "datagrams") this.#sendAfter(TALK_MS);
    this.#next.resolve();
    this.#next = Promise.withResolvers();
  }

  #sendAfter(delayMs: number): void {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#link.send(), delayMs);
  }

  #openTCP() {
    const { kind, address: host, port, source, from } = this.init;
    const socket = connect({ host, port, localAddress: source, localPort: from });
    socket.once("close", () => {
      this.#end ??= "reset";
      this.#next.resolve();
    });
    createInterface({ input: socket })
      .on("line", (line) => this.#onAnswer(line))
      .on("error", () => {});
    if (kind !== "idle") socket.write(kind === "listens" ? "L" : "?");
    return { send: () => void socket.write("?"), close: () => void socket.destroy() };
  }

  #openUDP() {
    const { address, port, source, from } = this.init;
    const socket = createSocket(isIPv6(address) ? "udp6" : "udp4");
    const send = () => {
      this.#unanswered.add(++this.#sent);
      socket.send(`${this.#sent}`);
      this.#sendAfter(REPEAT_MS);
    };
    socket.on("error", () => {});
    socket.on("message", (bytes) => {
      const [number, ...answer] = bytes.toString().split(" ");
      this.#unanswered.delete(Number(number));
      this.#onAnswer(answer.join(" "));
    });
    socket.bind(from, source, () => socket.connect(port, address, send));
    return { send, close: () => void socket.close() };
  }
}
