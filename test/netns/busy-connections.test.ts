/** A draining task asks its HTTP/1 clients to close their connections, and no other byte changes. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { followRequests } from "../../src/node/datapath/requests/task-programs.ts";
import { noFastPath } from "../support/kernel-release.ts";
import { offloadCommand } from "../support/link-offload.ts";
import { whyNot } from "./datapath/lab.ts";
import { ip } from "./datapath/linked-pair.ts";
import {
  answers,
  asks,
  CHUNKED,
  CLOSE,
  chunk,
  GET,
  head,
  KEEP_ALIVE,
  OK,
  OPAQUE_PROTOCOLS,
  OTHER_PROTOCOLS,
  request,
  response,
  type Turn,
  take,
} from "./requests/messages.ts";
import { ObservedTask, read, type Talk, write } from "./requests/observed-task.ts";
import { talkAtRandom } from "./requests/random-talk.ts";
import { RawClient } from "./requests/raw-client.ts";
import { sendfile } from "./requests/socket-calls.ts";

const PROGRAMS = new URL("../../src/node/datapath/requests/task-programs.ts", import.meta.url);
const VALUE_AT = OK.indexOf("keep-alive");
const COOKIE = `Set-Cookie: ${"c".repeat(5_000)}`;
const UPLOAD = request("POST", "Content-Length: 2", "Expect: 100-continue");
const empty = (...headers: readonly string[]) => response("204 No Content", ...headers);
const closing = (text: string) => text.replace(/keep-alive/i, CLOSE);

/** The first "keep-alive" of the last turn becomes "close". */
const ASKED: Readonly<Record<string, readonly Turn[]>> = {
  "the first response": [asks(GET), answers(OK)],
  "a response with large cookies": [
    asks(request("GET", COOKIE)),
    answers(empty(COOKIE, KEEP_ALIVE)),
  ],
  "a response after 100 Continue": [
    ...[asks(UPLOAD), answers(response("100 Continue", KEEP_ALIVE))],
    ...[asks("ab"), answers(OK)],
  ],
  "a response to HEAD": [asks(request("HEAD")), answers(OK.slice(0, -2))],
  "the last response of a pipeline": [asks(GET + GET), answers(OK), answers(OK)],
  "HTTP/1.0": [asks(head("GET / HTTP/1.0", KEEP_ALIVE)), answers(OK.replace("1.1", "1.0"))],
  "a header in any case and spacing": [asks(GET), answers(empty("CONNECTION:\t Keep-Alive "))],
  "the response after one whose header was cut": [
    ...[asks(GET), answers(OK.slice(0, VALUE_AT + 4)), answers(OK.slice(VALUE_AT + 4))],
    ...[asks(GET), answers(OK)],
  ],
};

const UNCHANGED: Readonly<Record<string, readonly Turn[]>> = {
  "a response with only a date": [asks(GET), answers(empty())],
  "a header with further options": [asks(GET), answers(empty(`${KEEP_ALIVE}, Upgrade`))],
  "a response before the end of its request": [asks(`${UPLOAD}a`), answers(OK)],
  "a response after the next request has begun": [asks(`${GET}G`), answers(OK)],
  "a body": [asks(GET), answers(response("200 OK", `Content-Length: ${OK.length}`)), answers(OK)],
  "a body without a length": [asks(GET), answers(response("200 OK")), asks(GET), answers(OK)],
  "chunks and trailers": [
    asks(GET),
    answers(`${response("200 OK", CHUNKED)}${chunk(OK)}${head("0", KEEP_ALIVE)}`),
  ],
  "a connection with an invalid message": [asks(GET), answers(`${empty()}?`), answers(OK)],
  ...Object.fromEntries(
    Object.entries({ ...OTHER_PROTOCOLS, ...OPAQUE_PROTOCOLS }).map(([name, turns]) => [
      name,
      [...turns, asks(GET), answers(OK)],
    ]),
  ),
};

describe("a draining task", { skip: whyNot() || noFastPath() }, () => {
  let task: ObservedTask;
  let kept: Talk;

  before(async () => {
    task = new ObservedTask("busy");
    await followRequests(task.namespace);
    kept = task.connect();
    kept.ask(GET);
    assert.equal(kept.answer(OK), OK);
    // Another process begins the drain, as after a restart of the daemon.
    const daemon = `import { closeAfterAnswers, followRequests } from "${PROGRAMS.href}";
      for (const step of [followRequests, closeAfterAnswers]) await step(process.argv[1]);`;
    execFileSync(process.execPath, ["--input-type=module", "-e", daemon, task.namespace]);
  });
  after(() => task?.[Symbol.dispose]());

  it("asks to close a connection from the time of an earlier daemon", async () => {
    kept.ask(GET);
    assert.equal(kept.answer(OK), closing(OK));
    assert.equal(await task.summary(kept), "2 of 2");
  });

  for (const [name, turns] of Object.entries(ASKED)) {
    it(`asks to close in ${name}`, () => {
      const talk = task.connect();
      const sent = turns.map(({ text }) => text);
      assert.deepEqual(
        turns.map((turn) => take(talk, turn)),
        sent.with(-1, closing(sent.at(-1) ?? "")),
      );
    });
  }

  for (const [name, turns] of Object.entries(UNCHANGED)) {
    it(`changes nothing in ${name}`, () => {
      const talk = task.connect();
      for (const turn of turns) assert.equal(take(talk, turn), turn.text);
    });
  }

  it("changes nothing in a connection that it has opened", () => {
    const talk = task.connectOutwards();
    for (const turn of [asks(OK), answers(GET), asks(OK)]) {
      assert.equal(take(talk, turn), turn.text);
    }
  });

  it("changes only that header in random pipelines", async () => {
    assert.ok((await talkAtRandom(task, true)) > 0, "no connection was asked to close");
  });

  it("leaves a file unchanged that it sends with sendfile", (t) => {
    const directory = mkdtempSync(join(tmpdir(), "weft-busy-"));
    t.after(() => rmSync(directory, { recursive: true }));
    const path = join(directory, "response");
    writeFileSync(path, OK);
    const talk = task.connect();
    talk.ask(GET);
    const file = openSync(path, "r");
    assert.equal(sendfile(talk.server, file, null, OK.length), OK.length);
    closeSync(file);
    assert.equal(read(talk.client, OK.length), closing(OK));
    assert.equal(readFileSync(path, "latin1"), OK);
  });

  describe("with a client that loses segments", () => {
    before(() => ip("netns", "exec", task.pair.server, ...offloadCommand("eth0", "tx", false)));

    it("repeats the changed text with right checksums, also from its middle", () => {
      const client = new RawClient(task);
      client.send(GET);
      write(task.accept(), OK);
      assert.equal(client.receive(0), closing(OK));
      // The reasons for the change are gone when TCP repeats the response.
      client.send(GET + GET, GET.length);
      assert.equal(client.receive(0), closing(OK));
      client.acknowledge(VALUE_AT + 3, 2 * GET.length);
      assert.equal(client.receive(VALUE_AT + 3), closing(OK).slice(VALUE_AT + 3));
    });

    it("corrects a checksum that the task's own rules have computed", () => {
      const rule = ["-t", "mangle", "-A", "OUTPUT", "-j", "CHECKSUM", "--checksum-fill"];
      ip("netns", "exec", task.pair.server, "iptables", ...rule);
      // The value is at an odd offset in one of these.
      for (const text of [OK, OK.replace("200 OK", "200 Yes")]) {
        const client = new RawClient(task);
        client.send(GET);
        write(task.accept(), text);
        assert.equal(client.receive(0), closing(text));
      }
    });

    it("repeats unchanged text unchanged", () => {
      const client = new RawClient(task);
      client.send(`${UPLOAD}a`);
      write(task.accept(), OK);
      assert.equal(client.receive(0), OK);
      client.send(`${UPLOAD}ab`, UPLOAD.length + 1);
      assert.equal(client.receive(0), OK);
    });

    it("changes nothing while a later request has arrived in part", () => {
      const client = new RawClient(task);
      client.send(GET);
      client.send(GET + GET, GET.length + 5);
      write(task.accept(), OK);
      assert.equal(client.receive(0), OK);
    });
  });
});
