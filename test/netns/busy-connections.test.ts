/** Clients that always have a request in progress leave a stopping container, and lose nothing. */
import assert from "node:assert/strict";
import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { after, before, describe, it } from "node:test";
import { taskRequests } from "../../src/agent/tasks/task-requests.ts";
import { createLogger } from "../../src/base/logger.ts";
import { until } from "../../src/lab/until.ts";
import { offloadCommand } from "../support/link-offload.ts";
import { whyNot } from "./datapath/lab.ts";

const DATE = "Date: Tue, 15 Nov 1994 08:12:31 GMT\r\n";
const LENGTH = "Content-Length: 2\r\n";
const OK = `HTTP/1.1 200 OK\r\n${DATE}${LENGTH}\r\nok`;
const CHUNKS = `HTTP/1.1 200 OK\r\n${DATE}Transfer-Encoding: chunked\r\n\r\n`;
const ASK = "GET / HTTP/1.1\r\nHost: web\r\n\r\n";
type Talk = readonly (readonly [question: string, answer: string])[];

/** Each client repeats its talk without a pause. */
const LEAVING: Readonly<Record<string, Talk>> = {
  "a server that names the connection": [
    [ASK, `HTTP/1.1 200 OK\r\nServer: a\r\n${DATE}Connection: keep-alive\r\n${LENGTH}\r\nok`],
  ],
  "the same at an odd position": [
    [ASK, `HTTP/1.1 200 OK\r\nServer: ab\r\n${DATE}connection: Keep-Alive\r\n${LENGTH}\r\nok`],
  ],
  "a server that sends only the date": [[ASK, OK]],
  "the same, at an odd position": [[ASK, `HTTP/1.1 201 Created\r\n${LENGTH}${DATE}\r\nok`]],
  "chunked responses": [[ASK, `${CHUNKS}2\r\nok\r\n0\r\n\r\n`]],
  "responses without a body": [[ASK, `HTTP/1.1 304 Not Modified\r\n${DATE}ETag: "a"\r\n\r\n`]],
  "large responses": [
    [ASK, `HTTP/1.1 200 OK\r\n${DATE}Content-Length: 50000\r\n\r\n${"x".repeat(50_000)}`],
  ],
};
const STAYING: Readonly<Record<string, Talk>> = {
  "another protocol after an upgrade, with text like responses": [
    [ASK, "HTTP/1.1 101 Switching Protocols\r\nUpgrade: tcp\r\n\r\n"],
    ...Array.from({ length: 99 }, () => ["more", OK] as const),
  ],
  "a stream with text like responses": [
    [ASK, CHUNKS],
    ...Array.from(
      { length: 99 },
      () => ["more", `${OK.length.toString(16)}\r\n${OK}\r\n`] as const,
    ),
  ],
  // Some clients would miss the second answer.
  "pipelined requests": [[`${ASK}${ASK}`, `${OK}${OK}`]],
  "another protocol": [["SELECT", `rows\r\n${DATE}`]],
};
const CASES = Object.entries({ ...LEAVING, ...STAYING });
const PORT = 80;
const FIRST_CLIENT_PORT = 41_000;
const SERVER = "10.98.0.2";
/** Clients report that they are still served after this number of answers. */
const REPORT_EACH = 100;

const SERVE = `
require("node:net").createServer({ noDelay: true }, (socket) => {
  const [, talk] = cases[socket.remotePort - ${FIRST_CLIENT_PORT}];
  let turn = 0, received = 0;
  socket.on("error", () => {}).on("data", (bytes) => {
    received += bytes.length;
    for (; received >= talk[turn][0].length; turn = (turn + 1) % talk.length) {
      received -= talk[turn][0].length;
      socket.write(talk[turn][1], "latin1");
    }
  });
}).listen(${PORT}, "::", () => console.log("ready"));`;
const CONNECT = `
cases.forEach(([name, talk], index) => {
  const options = { port: ${PORT}, host: "${SERVER}", localPort: ${FIRST_CLIENT_PORT} + index, noDelay: true };
  const socket = require("node:net").connect(options);
  let turn = 0, text = "", answers = 0;
  const ask = () => socket.write(talk[turn][0], "latin1");
  const end = (result) => { console.log(result + " " + name); socket.destroy(); };
  socket.on("connect", ask).on("error", (error) => end(error.code)).on("data", (bytes) => {
    text += bytes.toString("latin1");
    const answer = talk[turn][1];
    if (text.length < answer.length) return;
    if (text !== answer) {
      const isWhole = text.slice(-5) === answer.slice(-5) && text.length === answer.length;
      return end(isWhole && /\\r\\nConnection: +close\\r\\n/i.test(text) ? "left" : "broken");
    }
    text = "";
    turn = (turn + 1) % talk.length;
    answers += 1;
    if (answers % ${REPORT_EACH} === 0) console.log("served " + name);
    ask();
  });
});`;

describe("a client that never pauses", { skip: whyNot() }, () => {
  const names = ["server", "client"].map((role) => `weft-busy-${process.pid}-${role}`);
  const [server = "", client = ""] = names;
  const ip = (...args: readonly string[]) => void execFileSync("ip", args, { stdio: "pipe" });
  const requests = taskRequests(createLogger({ level: "error" }));
  const children: ChildProcess[] = [];
  /** What the clients have printed. */
  const reports = new Set<string>();

  before(async () => {
    for (const name of names) ip("netns", "add", name);
    const peer = ["peer", "name", "eth0", "netns", client];
    ip("-n", server, "link", "add", "eth0", "type", "veth", ...peer);
    ip("-n", server, "address", "add", `${SERVER}/24`, "dev", "eth0");
    ip("-n", client, "address", "add", "10.98.0.1/24", "dev", "eth0");
    for (const name of names) ip("-n", name, "link", "set", "eth0", "up");
    // The client's kernel checks the sums of changed packets.
    ip("netns", "exec", server, ...offloadCommand("eth0", "tx", false));
  });
  after(() => {
    for (const child of children) child.kill("SIGKILL");
    for (const name of names) ip("netns", "del", name);
  });

  function start(namespace: string, code: string): ChildProcess {
    const program = `const cases = ${JSON.stringify(CASES)};${code}`;
    const argv = ["netns", "exec", namespace, process.execPath, "-e", program];
    const child = spawn("ip", argv, { stdio: ["ignore", "pipe", "inherit"] });
    children.push(child);
    createInterface({ input: child.stdout }).on("line", (line) => reports.add(line));
    return child;
  }

  /** Resolves when there is such a report of each client. The error at the deadline lists all reports. */
  async function reported(result: string, talks: object): Promise<void> {
    const look = () => {
      const missing = Object.keys(talks).filter((name) => !reports.has(`${result} ${name}`));
      assert.deepEqual(missing, [], [...reports].join("\n"));
      return true;
    };
    await until(look, { what: `all to be ${result}`, timeoutMs: 30_000 });
  }

  it("leaves with a complete answer if it speaks HTTP/1, and stays otherwise", async () => {
    const { pid = 0 } = start(server, SERVE);
    await until(() => reports.has("ready"), { what: "the server" });
    await requests.observe(pid, []);
    start(client, CONNECT);
    await reported("served", { ...LEAVING, ...STAYING });
    await requests.closeAfterAnswers(pid);
    await reported("left", LEAVING);
    for (const line of reports) if (line.startsWith("served")) reports.delete(line);
    await reported("served", STAYING);
    const ends = [...reports].filter((line) => !/^(served|ready)/.test(line)).sort();
    assert.deepEqual(
      ends,
      Object.keys(LEAVING)
        .map((name) => `left ${name}`)
        .sort(),
    );
  });
});
