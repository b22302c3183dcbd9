/** Answers HAProxy's questions about passwords. A question is the line `LIST TOKEN CLIENT ROUTE`. */
import { once } from "node:events";
import { rmSync } from "node:fs";
import { createServer, type Server, type Socket } from "node:net";
import { type Clock, delay } from "../../../base/clock.ts";
import type { Logger } from "../../../base/logger.ts";
import type { User } from "../../../shared/cluster/routes/htpasswd.ts";
import { TOKEN_LENGTH_MAX } from "./auth-rules.ts";
import { CheckQueue } from "./check-queue.ts";
import { isPassword } from "./password-hashes.ts";

/** `again`: HAProxy is about to get another list. */
type Verdict = "right" | "wrong" | "again" | "none";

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
  readonly #checks = new CheckQueue();
  /** By question. A browser sends many requests at once. */
  readonly #pending = new Map<string, Socket[]>();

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
      else if (line.endsWith("\n")) void this.#answer(line, socket);
    });
  }

  async #answer(question: string, socket: Socket): Promise<void> {
    const known = this.#pending.get(question);
    if (known !== undefined) return void known.push(socket);
    const sockets = [socket];
    this.#pending.set(question, sockets);
    const [listID = "", token = "", address = "", route = ""] = question.split(" ");
    // HAProxy closes a socket when it gives up its request.
    const check = async (): Promise<Verdict> =>
      sockets.some(({ writable }) => writable)
        ? await this.#check(listID, Buffer.from(token, "base64"))
        : "none";
    const verdict = await this.#checks.add(route, address, check)?.catch((error: unknown) => {
      this.#init.log.warn("a password cannot be checked", { error });
      return undefined;
    });
    this.#pending.delete(question);
    for (const waiting of sockets) waiting.end(`${verdict ?? "none"}\n`);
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
