/** Which connections of a container have a request in progress, as its kernel knows it. */
import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { after, before, describe, it } from "node:test";
import {
  connectionKey,
  type IdleSearch,
  taskRequests,
} from "../../src/agent/tasks/task-requests.ts";
import { socketsOf } from "../../src/agent/tasks/task-sockets.ts";
import { createLogger } from "../../src/base/logger.ts";
import type { IdleRule } from "../../src/cluster/service-labels.ts";
import { until } from "../../src/lab/until.ts";
import { whyNot } from "./datapath/lab.ts";
import { LinkedPair } from "./datapath/linked-pair.ts";

const OK = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok";
const CHUNKED = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n";
const ask = (path: string, more = "") => `GET ${path} HTTP/1.1\r\nHost: web\r\n${more}\r\n`;
/** The client sends each question when it has the answer to the one before. No answer: the server still works on it. */
const CASES: readonly {
  readonly name: string;
  readonly talk: readonly (readonly [question: string, answer: string])[];
  /** The rules by which the connection is idle. */
  readonly idle: readonly IdleRule[];
}[] = [
  { name: "kept for a later HTTP request", talk: [[ask("/"), OK]], idle: ["http", "answered"] },
  {
    name: "kept after a chunked response",
    talk: [[ask("/"), `${CHUNKED}2\r\nok\r\n0\r\n\r\n`]],
    idle: ["http", "answered"],
  },
  {
    name: "kept after a large response",
    talk: [[ask("/"), `HTTP/1.1 200 OK\r\nContent-Length: 100000\r\n\r\n${"x".repeat(100_000)}`]],
    idle: ["http", "answered"],
  },
  {
    name: "kept after a response without a body, and one after an interim response",
    talk: [
      [ask("/"), "HTTP/1.1 204 No Content\r\n\r\n"],
      [ask("/"), "HTTP/1.1 103 Early Hints\r\n\r\n"],
      ["", OK],
    ],
    idle: ["http", "answered"],
  },
  { name: "new, before its first request", talk: [], idle: [] },
  { name: "with a request that takes long", talk: [[ask("/"), ""]], idle: [] },
  {
    name: "with a second request that takes long",
    talk: [
      [ask("/"), OK],
      [ask("/"), ""],
    ],
    idle: [],
  },
  {
    name: "with a stream that pauses",
    talk: [[ask("/"), `${CHUNKED}2\r\nok\r\n`]],
    idle: ["answered"],
  },
  {
    name: "with a response that has paused after its headers",
    talk: [[ask("/"), "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n"]],
    idle: ["answered"],
  },
  {
    name: "with an upload that pauses",
    talk: [
      [ask("/", "Content-Length: 9\r\nExpect: 100-continue\r\n"), "HTTP/1.1 100 Continue\r\n\r\n"],
      ["part", ""],
    ],
    idle: [],
  },
  {
    name: "with a WebSocket",
    talk: [
      [ask("/", "Upgrade: websocket\r\n"), "HTTP/1.1 101 Switching Protocols\r\n\r\n"],
      ["\x81\x02hi", "\x81\x02ho"],
    ],
    idle: ["answered"],
  },
  {
    name: "with a database's transaction",
    talk: [
      ["BEGIN", "ok"],
      ["UPDATE", "ok"],
    ],
    idle: ["answered"],
  },
];

const PORT = 80;
const FIRST_CLIENT_PORT = 40_000;
const SERVER = "10.99.0.2";

/** Answers each question as the client wants, which sends it both with their lengths. */
const SERVE = `
require("node:net").createServer({ noDelay: true }, (socket) => {
  const talk = cases[socket.remotePort - ${FIRST_CLIENT_PORT}].talk;
  let turn = 0, heard = 0;
  const answer = () => {
    while (turn < talk.length && heard >= talk[turn][0].length) {
      heard -= talk[turn][0].length;
      if (talk[turn][1] !== "") socket.write(talk[turn][1], "latin1");
      turn += 1;
    }
  };
  socket.on("data", (bytes) => { heard += bytes.length; answer(); }).on("error", () => {});
}).listen(${PORT}, "::", () => console.log("ready"));`;
const CONNECT = `
cases.forEach(({ talk }, index) => {
  const socket = require("node:net").connect({ port: ${PORT}, host: "${SERVER}", localPort: ${FIRST_CLIENT_PORT} + index, noDelay: true });
  let turn = 0, missing = 0;
  const next = () => {
    while (missing <= 0 && turn < talk.length) {
      if (talk[turn][0] !== "") socket.write(talk[turn][0], "latin1");
      missing += talk[turn][1].length;
      turn += 1;
      if (talk[turn - 1][1] === "") break;
    }
    if (missing <= 0) console.log("ready");
  };
  socket.on("connect", next).on("data", (bytes) => { missing -= bytes.length; next(); });
  socket.on("error", () => {}).on("close", () => console.log("closed " + index));
});`;

describe("a container's connection", { skip: whyNot() }, () => {
  const requests = taskRequests(createLogger({ level: "error" }));
  const closed = new Set<number>();
  let serving: ChildProcess;
  const children: ChildProcess[] = [];
  let pair: LinkedPair;

  before(async () => {
    pair = new LinkedPair("requests", SERVER, "10.99.0.1");
    const start = async (namespace: string, code: string, count: number) => {
      const program = `const cases = ${JSON.stringify(CASES)};${code}`;
      const argv = ["netns", "exec", namespace, process.execPath, "-e", program];
      const child = spawn("ip", argv, { stdio: ["ignore", "pipe", "inherit"] });
      children.push(child);
      let ready = 0;
      createInterface({ input: child.stdout }).on("line", (line) => {
        if (line === "ready") ready += 1;
        else closed.add(Number(line.split(" ")[1]));
      });
      await until(() => ready >= count, { what: `${count} connections of ${namespace}` });
      return child;
    };
    serving = await start(pair.server, SERVE, 1);
    await requests.observe(serving.pid ?? 0, []);
    await start(pair.client, CONNECT, CASES.length);
  });
  after(() => {
    for (const child of children) child.kill("SIGKILL");
    pair?.[Symbol.dispose]();
  });

  /** The indexes of the idle connections. */
  async function idleBy(search: IdleSearch): Promise<readonly number[]> {
    const pid = serving.pid ?? 0;
    const ends = [...((await socketsOf(pid))?.connections.get(PORT) ?? [])];
    const among = new Set(ends.map((remote) => connectionKey(PORT, remote)));
    const idle = await requests.idle(pid, among, search);
    const portOf = (key: string) => Number.parseInt(key.split(":").at(-1) ?? "", 16);
    return [...idle].map((key) => portOf(key) - FIRST_CLIENT_PORT).sort((a, b) => a - b);
  }

  for (const rule of ["http", "answered", "none"] as const) {
    it(`is found idle by the rule "${rule}"`, async () => {
      const expected = CASES.flatMap(({ idle }, index) => (idle.includes(rule) ? [index] : []));
      const search = { rule, gapMs: 0, closes: false };
      const isFound = async () => (await idleBy(search)).length >= expected.length;
      await until(isFound, { what: "the idle connections" });
      const found = await idleBy(search);
      assert.deepEqual(
        found.map((index) => CASES[index]?.name),
        expected.map((index) => CASES[index]?.name),
      );
    });
  }

  it("is reset when it is idle, and its client notices that", async () => {
    const idle = await idleBy({ rule: "http", gapMs: 0, closes: true });
    await until(() => closed.size >= idle.length, { what: "the clients to notice" });
    assert.deepEqual(
      [...closed].sort((a, b) => a - b),
      idle,
    );
    assert.deepEqual(await idleBy({ rule: "http", gapMs: 0, closes: false }), []);
  });
});
