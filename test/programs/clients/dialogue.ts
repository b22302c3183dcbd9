/** A kept connection that exchanges lines. After a failure, the next request opens a new one. */
import { spawn } from "node:child_process";
import { lookup } from "node:dns/promises";
import { on } from "node:events";
import { connect } from "node:net";
import { createInterface, type Interface } from "node:readline";
import type { Readable, Writable } from "node:stream";

/** A request fails after this time. It limits how late a client notices the end of an outage. */
export const REQUEST_MS = 3_000;

interface Channel {
  readonly requests: Writable;
  readonly answers: Readable;
  readonly close: () => void;
}

export class Dialogue implements Disposable {
  readonly #open: () => Channel;
  #kept: (Channel & { readonly lines: Interface }) | undefined;

  private constructor(open: () => Channel) {
    this.#open = open;
  }

  /** Each new connection begins with the `greeting`. */
  static withPort(host: string, port: number, greeting = ""): Dialogue {
    return new Dialogue(() => {
      const socket = connect({ host, port, family: 4 });
      socket.write(greeting);
      return { requests: socket, answers: socket, close: () => socket.destroy() };
    });
  }

  /** Uses a program's own client, such as psql. */
  static withCommand(argv: readonly string[]): Dialogue {
    return new Dialogue(() => {
      const child = spawn("setpriv", ["--pdeathsig", "KILL", ...argv], {
        stdio: ["pipe", "pipe", "inherit"],
      });
      return { requests: child.stdin, answers: child.stdout, close: () => child.kill("SIGKILL") };
    });
  }

  send(text: string): void {
    this.#connection().requests.write(text);
  }

  /** Resolves with the lines that arrive from now on, up to the one that matches `last`. */
  async ask(text: string, last: RegExp): Promise<readonly string[]> {
    const { requests, lines } = this.#connection();
    const answer: string[] = [];
    requests.write(text);
    try {
      const options = { signal: AbortSignal.timeout(REQUEST_MS), close: ["close"] };
      for await (const [line] of on(lines, "line", options)) {
        answer.push(String(line));
        if (last.test(String(line))) return answer;
      }
      throw new Error("the connection has ended");
    } catch (error) {
      lines.close();
      throw error;
    }
  }

  [Symbol.dispose](): void {
    this.#kept?.lines.close();
  }

  #connection(): Channel & { readonly lines: Interface } {
    if (this.#kept !== undefined) return this.#kept;
    const channel = this.#open();
    const lines = createInterface({ input: channel.answers });
    // The delay lets a waiting request receive the error first.
    const close = () => queueMicrotask(() => lines.close());
    channel.requests.on("error", close);
    lines.on("error", close).once("close", () => {
      this.#kept = undefined;
      channel.close();
    });
    this.#kept = { ...channel, lines };
    return this.#kept;
  }
}

export async function addressesOf(name: string): Promise<readonly string[]> {
  return (await lookup(name, { all: true, family: 4 })).map(({ address }) => address);
}

/** Sends a GET request, or a POST request with JSON. Rejects unless the status is a success. */
export async function request(url: string, json?: object): Promise<string> {
  const post = json === undefined ? {} : { method: "POST", body: JSON.stringify(json) };
  const response = await fetch(url, { ...post, signal: AbortSignal.timeout(REQUEST_MS) });
  const text = await response.text();
  if (!response.ok) throw new Error(`${url}: status ${response.status}: ${text}`);
  return text;
}
