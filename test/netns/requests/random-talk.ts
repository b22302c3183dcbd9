/** Random HTTP/1 pipelines in random segments, with the counts and the bytes that must result. */
import assert from "node:assert/strict";
import { type Random, randomBelow } from "../../../src/base/random.ts";
import { seededRandom } from "../../../src/base/testing/seeded-random.ts";
import { CLOSE, GET, LAST_CHUNK, OK } from "./messages.ts";
import { type ObservedTask, summaryOf, type Talk } from "./observed-task.ts";

const { SEED, REQUEST_SEEDS = "100" } = process.env;
const SEEDS = SEED
  ? [Number(SEED)]
  : Array.from({ length: Number(REQUEST_SEEDS) }, (_, at) => at + 1);
/** TCP sends a text of this length in one packet. */
const PACKET_BYTES = 1_400;
/** Headers that resemble those of the framing. */
const DECOYS = [
  "Content-Type: text/html",
  "Content-Lengths: 7",
  "X-Content-Length: 7",
  "Transfer-Encodings: chunked",
  "Transfer: chunked",
  "Connection-Id: keep-alive",
  "Proxy-Connection: keep-alive",
  "Keep-Alive: timeout=5",
  "Date: 1798257600",
  "A:",
  "X: \xff\x8a\x0b HTTP/1.1 200 OK",
];

/** Positions in the stream of its direction. */
interface Message {
  readonly start: number;
  readonly end: number;
  /** A final response's "keep-alive", and the end of its line. */
  readonly keepAlive?: { readonly at: number; readonly lineEnd: number };
}

interface Stream {
  text: string;
  sent: number;
  readonly messages: Message[];
}

/** Runs one connection for each seed, and compares after each segment. `SEED=7` replays one. */
export async function talkAtRandom(task: ObservedTask, isDraining: boolean): Promise<number> {
  const all = SEEDS.map((seed) => new RandomTalk(task, seed, isDraining));
  for (let open = all; open.length > 0; open = open.filter((one) => !one.isOver)) {
    for (const one of open) one.step();
    const records = await task.records();
    for (const one of open) {
      assert.equal(summaryOf(records.get(one.talk.port)), one.summary, `SEED=${one.seed}`);
    }
  }
  return all.filter((one) => one.isAskedToClose).length;
}

class RandomTalk {
  readonly seed: number;
  readonly talk: Talk;
  isAskedToClose = false;
  readonly #isDraining: boolean;
  readonly #random: Random;
  readonly #requests: Stream = { text: "", sent: 0, messages: [] };
  readonly #responses: Stream = { text: "", sent: 0, messages: [] };

  constructor(task: ObservedTask, seed: number, isDraining: boolean) {
    this.seed = seed;
    this.#isDraining = isDraining;
    this.#random = seededRandom(seed);
    this.talk = task.connect(this.#oneOf([4, 6]));
    for (let count = 1 + this.#below(6); count > 0; count--) this.#addExchange();
  }

  get isOver(): boolean {
    return [this.#requests, this.#responses].every(({ text, sent }) => sent === text.length);
  }

  get summary(): string {
    const finished = Math.min(complete(this.#requests), complete(this.#responses));
    return `${finished} of ${begun(this.#requests)}`;
  }

  /** One side sends a segment. The server may answer a request as soon as it has its first line. */
  step(): void {
    const [requests, responses] = [this.#requests, this.#responses];
    const hasLine = ({ start }: Message) => requests.text.indexOf("\n", start) < requests.sent;
    const answerable = responses.messages[requests.messages.filter(hasLine).length - 1]?.end ?? 0;
    const mayAsk = requests.sent < requests.text.length;
    if (answerable > responses.sent && (!mayAsk || this.#below(2) === 0)) {
      this.#answer(this.#cut(responses, answerable));
    } else {
      const text = this.#cut(requests, requests.text.length);
      assert.equal(this.talk.ask(text), text, `SEED=${this.seed}`);
    }
  }

  #answer(text: string): void {
    const from = this.#responses.sent - text.length;
    const arrived = this.talk.answer(text);
    const value = this.#responses.messages[begun(this.#requests) - 1]?.keepAlive;
    const isComplete = complete(this.#requests) === begun(this.#requests);
    const isWhole = value !== undefined && value.at >= from && value.lineEnd <= from + text.length;
    const isDue = this.#isDraining && !this.isAskedToClose && isComplete && isWhole;
    // TCP may have cut a longer text within the value.
    if (!isDue || (text.length > PACKET_BYTES && arrived === text)) {
      assert.equal(arrived, text, `SEED=${this.seed}`);
      return;
    }
    const at = value.at - from;
    const expected = text.slice(0, at) + CLOSE + text.slice(at + CLOSE.length);
    assert.equal(arrived, expected, `SEED=${this.seed}`);
    this.isAskedToClose = true;
  }

  /** The next segment. Some end with their message, or just before that. */
  #cut(stream: Stream, limit: number): string {
    const { text, sent, messages } = stream;
    const end = messages.find((message) => message.end > sent)?.end ?? limit;
    const sizes = [1, 8, 40, 200, 100_000].map((most) => 1 + this.#below(most));
    const size = this.#oneOf([...sizes, end - sent, Math.max(1, end - sent - 1)]);
    stream.sent = Math.min(limit, sent + size);
    return text.slice(sent, stream.sent);
  }

  #addExchange(): void {
    const method = this.#oneOf(["GET", "GET", "HEAD", "POST", "PUT", "AHEAD", "VERSION-CONTROL"]);
    const target = `/${"p".repeat(this.#size())}`;
    const upload = this.#below(2) === 0 ? { headers: [], text: "" } : this.#body();
    const start = this.#requests.text.length;
    this.#requests.text += this.#head(`${method} ${target} ${this.#version()}`, upload.headers);
    this.#requests.text += upload.text;
    this.#requests.messages.push({ start, end: this.#requests.text.length });
    this.#addResponse(method);
  }

  #addResponse(method: string): void {
    const stream = this.#responses;
    const start = stream.text.length;
    while (this.#below(5) === 0) {
      const status = this.#oneOf(["100 Continue", "103 Early Hints"]);
      stream.text += this.#head(`HTTP/1.1 ${status}`, ["Connection: keep-alive"]);
    }
    const status = this.#oneOf(["200 OK", "200", "404 Not Found", "204 No Content", "304 "]);
    const body = this.#body();
    const value = this.#oneOf(["keep-alive", "keep-alive", "close", "keep-alive, TE", "keep-aliv"]);
    const connection = this.#header("Connection", value);
    const head = this.#head(`${this.#version()} ${status}`, [connection, ...body.headers]);
    const lineAt = head.indexOf(`\n${connection}`);
    const keepAlive = {
      at: stream.text.length + lineAt + 1 + connection.toLowerCase().indexOf(value),
      lineEnd: stream.text.length + head.indexOf("\n", lineAt + 1) + 1,
    };
    const hasBody = method !== "HEAD" && !["204", "304"].includes(status.slice(0, 3));
    stream.text += hasBody ? head + body.text : head;
    const end = stream.text.length;
    stream.messages.push(value === "keep-alive" ? { start, end, keepAlive } : { start, end });
  }

  #head(firstLine: string, headers: readonly string[]): string {
    const lines = [...headers];
    for (let count = this.#below(5); count > 0; count--) {
      const decoy = this.#oneOf([...DECOYS, `Cookie: ${"c".repeat(this.#size())}`]);
      lines.splice(this.#below(lines.length + 1), 0, decoy);
    }
    return [firstLine, ...lines, "", ""].join(this.#below(8) === 0 ? "\n" : "\r\n");
  }

  #header(name: string, value: string): string {
    const blank = () => this.#oneOf(["", "", " ", " \t  "]);
    const cased = (text: string) => this.#oneOf([text, text.toLowerCase(), text.toUpperCase()]);
    return `${cased(name)}:${blank()}${cased(value)}${blank()}`;
  }

  #body(): { readonly headers: readonly string[]; readonly text: string } {
    if (this.#below(2) === 0) {
      const text = this.#data(this.#size());
      return { headers: [this.#header("Content-Length", `${text.length}`)], text };
    }
    const chunks = Array.from({ length: this.#below(4) }, () => {
      const data = this.#data(1 + this.#size());
      const size = this.#oneOf(["", "00"]) + data.length.toString(16);
      const extension = this.#oneOf(["", "", ";a=1", ' ; b="0"']);
      return `${this.#oneOf([size, size.toUpperCase()])}${extension}\r\n${data}\r\n`;
    });
    const trailers = this.#oneOf(["", "A:\r\n", "Content-Length: 9\r\nConnection: keep-alive\r\n"]);
    const coding = this.#oneOf(["chunked", "gzip, chunked"]);
    const text = `${chunks.join("")}0\r\n${trailers}\r\n`;
    return { headers: [this.#header("Transfer-Encoding", coding)], text };
  }

  /** Bodies consist of HTTP's own text. */
  #data(length: number): string {
    return "".padEnd(length, this.#oneOf([OK, GET, `\r\n${LAST_CHUNK}${OK}`]));
  }

  #version(): string {
    return this.#oneOf(["HTTP/1.1", "HTTP/1.1", "HTTP/1.0"]);
  }

  #size(): number {
    return this.#below(this.#oneOf([1, 10, 100, 100, 1_000, 70_000]));
  }

  #below(bound: number): number {
    return randomBelow(this.#random, bound);
  }

  #oneOf<const T>(choices: readonly T[]): T {
    const choice = choices[this.#below(choices.length)];
    assert.ok(choice !== undefined);
    return choice;
  }
}

function begun({ messages, sent }: Stream): number {
  return messages.filter(({ start }) => start < sent).length;
}

function complete({ messages, sent }: Stream): number {
  return messages.filter(({ end }) => end <= sent).length;
}
