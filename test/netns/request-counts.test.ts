/** The kernel counts the HTTP/1 requests of a task's connections. `REQUEST_SEEDS=500` runs more random pipelines. */
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { until } from "../../src/lab/until.ts";
import { followRequests } from "../../src/node/datapath/requests/task-programs.ts";
import { noFastPath } from "../support/kernel-release.ts";
import { whyNot } from "./datapath/lab.ts";
import {
  answers,
  asks,
  CHUNKED,
  chunk,
  GET,
  head,
  LAST_CHUNK,
  OK,
  OPAQUE_PROTOCOLS,
  OTHER_PROTOCOLS,
  request,
  response,
  type Turn,
  take,
} from "./requests/messages.ts";
import { DEFERRING_PORT, ObservedTask, type Talk, write } from "./requests/observed-task.ts";
import { talkAtRandom } from "./requests/random-talk.ts";
import { RawClient } from "./requests/raw-client.ts";

const HEAD = request("HEAD");
const WITHOUT_BODY = response("200 OK", "Content-Length: 2");
const upload = (length: number | string) => request("POST", `Content-Length: ${length}`);

/** A string is the record at that moment: finished requests of begun ones. */
const CASES: Readonly<Record<string, readonly (Turn | string)[]>> = {
  "a request from its first byte": [asks("G"), "0 of 1", asks(GET.slice(1)), answers(OK), "1 of 1"],
  "pipelined requests": [asks(GET + GET), answers(OK), "1 of 2", answers(OK), "2 of 2"],
  "an upload that is answered early": [
    ...[asks(`${upload(4)}ab`), answers(OK), "0 of 1"],
    ...[asks("cd"), "1 of 1"],
  ],
  "a chunked upload with an extension and a trailer": [
    ...[asks(`${request("POST", CHUNKED)}2;a=b\r\nab\r\n0\r\nSum: 1\r\n`), answers(OK), "0 of 1"],
    ...[asks("\r\n"), "1 of 1"],
  ],
  "a stream whose data looks like its end": [
    ...[asks(GET), answers(response("200 OK", CHUNKED) + chunk("0\r\n")), "0 of 1"],
    ...[answers(LAST_CHUNK), "1 of 1"],
  ],
  "chunks beside a length": [
    ...[asks(GET), answers(`${response("200 OK", CHUNKED, "Content-Length: 3")}1\r\n`), "0 of 1"],
    ...[answers(`a\r\n${LAST_CHUNK}`), "1 of 1"],
  ],
  "an interim response": [
    ...[asks(upload(2)), answers(response("100 Continue")), asks("ab"), "0 of 1"],
    ...[answers(OK), "1 of 1"],
  ],
  "HEAD in a pipeline": [
    ...[asks(GET + HEAD + GET), answers(OK + WITHOUT_BODY + WITHOUT_BODY), "2 of 3"],
    ...[answers("ok"), "3 of 3"],
  ],
  "a long pipeline after HEAD": [
    ...[asks(HEAD), answers(WITHOUT_BODY), asks(GET.repeat(70)), answers(OK.repeat(70))],
    "71 of 71",
  ],
  "HEAD in too long a pipeline": [asks(GET.repeat(64) + HEAD), "unsure"],
  "statuses without a body": [
    asks(GET + GET),
    answers(response("204 No Content") + response("304 Not Modified", "Content-Length: 9")),
    "2 of 2",
  ],
  "a response that ends with the connection": [
    ...[asks(head("GET / HTTP/1.0")), answers(head("HTTP/1.0 200 OK") + OK), "0 of 1"],
  ],
  "a coding that ends with the connection": [
    asks(GET),
    answers(response("200 OK", `${CHUNKED}, gzip`, "Content-Length: 5") + LAST_CHUNK),
    "0 of 1",
  ],
  "a length above 32 bits": [asks(`${upload(2 ** 32 + 2)}ab`), answers(OK), "0 of 1"],
  "an empty line after a request": [asks(`${GET}\r\n`), answers(OK), "1 of 1"],
  "a length above 64 bits": [asks(upload(`${2n ** 64n}`)), "unsure"],
  "a length that is no number": [asks(upload("1 2")), "unsure"],
  "two different lengths": [asks(upload("1\r\nContent-Length: 2")), "unsure"],
  "a chunk above 64 bits": [asks(`${request("PUT", CHUNKED)}1${"0".repeat(16)}\r\n`), "unsure"],
  "a chunk that is too long": [asks(`${request("PUT", CHUNKED)}1\r\nab\r\n`), "unsure"],
  "a body in answer to HEAD": [asks(HEAD), answers(OK), "unsure"],
  "a response without a request": [asks(GET), answers(OK + OK), "unsure"],
};

describe("the record of a connection", { skip: whyNot() || noFastPath() }, () => {
  let task: ObservedTask;
  let earlier: Talk;

  before(async () => {
    task = new ObservedTask("counts");
    earlier = task.connect();
    earlier.ask(upload(GET.length));
    await followRequests(task.namespace);
  });
  after(() => task?.[Symbol.dispose]());

  for (const [name, steps] of Object.entries(CASES)) {
    it(`follows ${name}, whole and byte by byte`, async () => {
      for (const segmentBytes of [undefined, 1]) {
        const talk = task.connect(segmentBytes === 1 ? 6 : 4);
        for (const step of steps) {
          if (typeof step === "string") assert.equal(await task.summary(talk), step);
          else take(talk, step, segmentBytes);
        }
      }
    });
  }

  for (const [name, turns] of Object.entries({ ...OTHER_PROTOCOLS, ...OPAQUE_PROTOCOLS })) {
    it(`names another protocol for ${name}`, async () => {
      const talk = task.connect();
      for (const turn of [...turns, asks(GET), answers(OK)]) take(talk, turn);
      const known = name.includes("WebSocket") ? "upgraded" : "opaque";
      assert.equal(await task.summary(talk), name in OPAQUE_PROTOCOLS ? known : "other");
    });
  }

  it("shows a stream only while a body without a declared length is in progress", async () => {
    const talk = task.connect();
    for (const [turn, isStreaming] of [
      [asks(request("POST", CHUNKED) + chunk("a")), true],
      [asks(LAST_CHUNK), false],
      [answers(response("200 OK", CHUNKED, "Content-Length: 3")), true],
      [answers(chunk("a")), true],
      [answers(LAST_CHUNK), false],
      [asks(`${upload(2)}a`), false],
      [asks("b"), false],
      [answers(WITHOUT_BODY), false],
      [answers("ok"), false],
      [asks(GET), false],
      [answers(response("200 OK")), true],
    ] as const) {
      take(talk, turn);
      const record = (await task.records()).get(talk.port);
      assert.partialDeepStrictEqual(record, { isStreaming }, JSON.stringify(turn));
    }
  });

  it("has the bytes that another protocol's server has not answered", async () => {
    const talk = task.connect();
    const unanswered = async () => (await task.records()).get(talk.port)?.unansweredBytes;
    talk.ask("begin;");
    assert.equal(await unanswered(), 6);
    talk.answer("ok");
    assert.equal(await unanswered(), 0);
    talk.ask("commit;");
    assert.equal(await unanswered(), 7);
  });

  it("has the true counts of random pipelines in random segments", async () => {
    await talkAtRandom(task, false);
  });

  it("is missing if the connection began before the programs, or the task has opened it", async () => {
    for (const talk of [earlier, task.connectOutwards()]) {
      for (const turn of [asks(GET), answers(OK)]) take(talk, turn);
      assert.equal(await task.summary(talk), "no record");
    }
  });

  it("has a request that arrived before the connection had a socket", async () => {
    const talk = task.connect(4, DEFERRING_PORT);
    talk.ask(HEAD);
    await until(async () => (await task.summary(talk)) === "0 of 1", { what: "the record" });
    talk.answer(WITHOUT_BODY);
    assert.equal(await task.summary(talk), "1 of 1");
  });

  it("has a request in a SYN", async () => {
    const client = new RawClient(task, GET);
    task.accept();
    client.send(GET + GET, GET.length);
    assert.equal(await task.summary(client), "0 of 2");
  });

  describe("with lost and repeated segments", () => {
    const POST = `${upload(30)}${"b".repeat(30)}`;
    const BODY_AT = POST.length - 30;

    /** The client sends these parts of its stream. The server answers the first request when it has the first line. */
    async function summariesAfter(
      stream: string,
      ...parts: readonly (readonly [from: number, to?: number])[]
    ): Promise<readonly string[]> {
      const client = new RawClient(task);
      client.acknowledge(0, 0);
      const server = task.accept();
      const summaries: string[] = [];
      let isAnswered = false;
      for (const [from, to = stream.length] of parts) {
        client.send(stream, from, to);
        if (!isAnswered && from === 0) write(server, OK);
        isAnswered ||= from === 0;
        summaries.push(await task.summary(client));
      }
      return summaries;
    }

    it("reads each byte once, and no padding of a short frame", async () => {
      const summaries = await summariesAfter(POST + GET, [0, 25], [25, 26], [0, 26], [10], [0]);
      assert.deepEqual(summaries, ["0 of 1", "0 of 1", "0 of 1", "1 of 2", "1 of 2"]);
    });

    it("passes over a gap in a body, and waits for it to be filled", async () => {
      const summaries = await summariesAfter(POST, [0, BODY_AT + 5], [BODY_AT + 20], [BODY_AT + 5]);
      assert.deepEqual(summaries, ["0 of 1", "0 of 1", "1 of 1"]);
    });

    it("recovers when a head arrives after its body", async () => {
      assert.deepEqual(await summariesAfter(POST, [BODY_AT], [0, BODY_AT]), ["unsure", "1 of 1"]);
    });

    it("is unsure after a gap in a head, until all later bytes come again", async () => {
      const summaries = await summariesAfter(GET, [0, 22], [26], [22, 26], [22]);
      assert.deepEqual(summaries, ["0 of 1", "unsure", "unsure", "1 of 1"]);
    });
  });
});
