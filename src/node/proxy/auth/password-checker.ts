/** Answers HAProxy's questions about passwords. A question is the line `LIST TOKEN CLIENT`. */
import { once } from "node:events";
import { rmSync } from "node:fs";
import { createServer, type Server, type Socket } from "node:net";
import { type Clock, delay } from "../../../base/clock.ts";
import type { Logger } from "../../../base/logger.ts";
import { Serial } from "../../../base/serial.ts";
import type { User } from "../../../shared/cluster/routes/htpasswd.ts";
import { TOKEN_LENGTH_MAX } from "./auth-rules.ts";
import { isPassword } from "./password-hashes.ts";

/** `again`: HAProxy is about to get another list. */
type Verdict = "right" | "wrong" | "again" | "none";

/** Further requests with unknown credentials get 503. */
const WAITING_MAX = { ofClient: 64, ofAll: 1_024 } as const;
/** Follows a wrong password, so that guesses cannot keep the daemon busy. */
const PAUSE_MS = 20;
const LINE_LENGTH_MAX = TOKEN_LENGTH_MAX + 128;

export interface PasswordCheckerInit {
  readonly clock: Clock;
  readonly log: Logger;
  readonly usersOf: (listID: string) => readonly User[] | undefined;
}

export class PasswordChecker {
  readonly #init: PasswordCheckerInit;
  readonly #server: Server = createServer((socket) => this.#serve(socket));
  /** One check runs at a time. Each client has one place in this queue, so its guesses hardly delay the others. */
  readonly #checks = new Serial();
  readonly #clients = new Map<string, { readonly queue: Serial; waiting: number }>();
  /** By question. A browser sends many requests at once. */
  readonly #pending = new Map<string, Promise<Verdict>>();

  constructor(init: PasswordCheckerInit) {
    this.#init = init;
    this.#server.on("error", (error) => init.log.warn("passwords cannot be checked", { error }));
  }

  /** Only root and HAProxy can enter the socket's directory. */
  async listen(path: string): Promise<void> {
    if (this.#server.listening) return;
    rmSync(path, { force: true });
    await once(this.#server.listen({ path, writableAll: true }), "listening");
  }

  close(): void {
    if (this.#server.listening) this.#server.close();
  }

  #serve(socket: Socket): void {
    let line = "";
    socket
      .setEncoding("latin1")
      .on("error", () => {})
      .unref();
    socket.on("data", (text: string) => {
      line += text;
      if (line.length > LINE_LENGTH_MAX) socket.destroy();
      else if (line.endsWith("\n"))
        void this.#answer(line).then((verdict) => socket.end(`${verdict}\n`));
    });
  }

  async #answer(question: string): Promise<Verdict> {
    const known = this.#pending.get(question);
    if (known !== undefined) return await known;
    const [listID = "", token = "", address = ""] = question.split(" ");
    const client = this.#clients.get(address) ?? { queue: new Serial(), waiting: 0 };
    if (client.waiting >= WAITING_MAX.ofClient || this.#pending.size >= WAITING_MAX.ofAll)
      return "none";
    this.#clients.set(address, client);
    client.waiting++;
    const verdict = client.queue
      .run(() => this.#checks.run(() => this.#check(listID, Buffer.from(token, "base64"))))
      .catch((error: unknown): Verdict => {
        this.#init.log.warn("a password cannot be checked", { error });
        return "none";
      })
      .finally(() => {
        this.#pending.delete(question);
        if (--client.waiting === 0) this.#clients.delete(address);
      });
    this.#pending.set(question, verdict);
    return await verdict;
  }

  async #check(listID: string, credentials: Buffer): Promise<Verdict> {
    const users = this.#init.usersOf(listID);
    if (users?.[0] === undefined || !this.#server.listening) return "again";
    const colon = credentials.indexOf(":");
    const given = credentials.toString("utf8", 0, colon);
    const user = users.find(({ name }) => name === given);
    // An unknown name takes as long as a known one.
    const matches = await isPassword(credentials.subarray(colon + 1), (user ?? users[0]).hash);
    if (matches && user !== undefined) return "right";
    await delay(this.#init.clock, "wrong password", PAUSE_MS);
    return "wrong";
  }
}
