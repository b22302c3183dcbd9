/** A daemon that starts beside a large mesh recognizes it without decoding it, and still finds every difference. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { it } from "node:test";
import { whyNot } from "./datapath/lab.ts";

const sourceOf = (path: string) =>
  JSON.stringify(new URL(`../../src/${path}`, import.meta.url).pathname);

/** Runs in a namespace of its own. Prints what each start logged about the mesh, whether it read sets, and whether it changed something. */
const PROGRAM = `
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { mock } from "node:test";
import { libc } from ${sourceOf("kernel/system/libc.ts")};
import { createLogger, silentLogger } from ${sourceOf("base/logger.ts")};
import { Datapath } from ${sourceOf("node/datapath/datapath.ts")};
import { conntrackTool } from ${sourceOf("kernel/conntrack/open-conntrack.ts")};
import { inProcess } from ${sourceOf("kernel/routes/in-process.ts")};
import { openHostLister } from ${sourceOf("kernel/routes/route-socket.ts")};
import { openNft } from ${sourceOf("kernel/nft/open-nft.ts")};
import { runTool } from ${sourceOf("kernel/system/run.ts")};
import { makeEndpoint, makeService, makeView } from ${sourceOf("node/datapath/testing/datapath-views.ts")};

const ip = (...args) => execFileSync("ip", args, { stdio: "pipe" });
ip("link", "set", "lo", "up");
ip("link", "add", "eth0", "type", "veth", "peer", "name", "far0");
ip("address", "add", "192.168.99.100/24", "dev", "eth0");
ip("link", "set", "far0", "up");
ip("link", "set", "eth0", "up");
const directory = mkdtempSync(tmpdir() + "/weft-known-");
const services = Array.from({ length: 300 }, (_, service) => makeService(20_000 + service, {
  endpoints: Array.from({ length: 10 }, (_, task) =>
    makeEndpoint({ taskID: service + "." + task, address: "10.255." + (10 + (service >> 4)) + "." + ((service & 15) * 10 + task + 1) })),
}));
const view = makeView({ services });
const nft = await openNft(silentLogger, runTool);
const run = inProcess(silentLogger, runTool);
const open = (program, lines = []) => new Datapath(
  {
    log: createLogger({ level: "debug", write: (line) => lines.push(line) }),
    nft, run, list: openHostLister(silentLogger, runTool), conntrack: conntrackTool(runTool),
  },
  { memoPath: directory + "/memo.json", compared: { path: directory + "/compared.json", program } },
);
const sends = ["send", "sendAside"].map((name) => mock.method(libc(), name).mock);
const start = async (program = "one", wanted = view) => {
  const lines = [];
  for (const send of sends) send.resetCalls();
  const { changes } = await open(program, lines).apply(wanted);
  const isKnown = lines.some((line) => line.includes("the kernel has this mesh"));
  const reads = sends.some(({ calls }) => calls.some((call) => call.arguments[1].includes("hairpin")));
  return { isKnown, reads, changes: Math.min(changes, 1) };
};
const settle = async () => {
  const datapath = open("one");
  await datapath.apply(view);
  await datapath.audit();
};
await settle();
// Each start opens the gate, which is a transaction.
const found = { same: await start(), again: await start() };
await settle();
found.audited = await start();
await settle();
found.other = await start("other");
await settle();
const [gone, ...rest] = services;
found.view = await start("one", { ...view, services: rest });
await settle();
ip("route", "del", "10.255.10.5");
found.route = await start();
await settle();
execFileSync("nft", ["delete", "element", "inet", "weft", "hairpin", "{ 10.255.10.5 . 10.255.10.5 }"]);
found.element = await start();
await settle();
execFileSync("nft", ["flush", "chain", "inet", "weft", "nat_postrouting"]);
found.rule = await start();
found.repaired = await start();
await nft.close();
rmSync(directory, { recursive: true });
console.log(JSON.stringify(found));`;

it("a successor recognizes a large mesh, and finds each difference", { skip: whyNot() }, () => {
  const argv = ["--net", process.execPath, "--disable-warning=ExperimentalWarning"];
  const options = { encoding: "utf8", cwd: import.meta.dirname } as const;
  const output = execFileSync("unshare", [...argv, "--input-type=module", "-e", PROGRAM], options);
  const known = { isKnown: true, reads: true, changes: 0 };
  const unread = { ...known, reads: false };
  const changed = { isKnown: false, reads: true, changes: 1 };
  assert.deepEqual(JSON.parse(output), {
    same: unread,
    audited: unread,
    again: known,
    repaired: known,
    other: { isKnown: false, reads: true, changes: 0 },
    view: changed,
    route: changed,
    element: changed,
    rule: changed,
  });
});
