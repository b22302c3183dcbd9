/** Beside a large mesh, a start and an audit compare everything. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { it } from "node:test";
import { whyNot } from "../datapath/lab.ts";

const sourceOf = (path: string) =>
  JSON.stringify(new URL(`../../../src/${path}`, import.meta.url).pathname);

/** Runs in a namespace of its own. Prints whether each start changed something, and what the regular audits repaired. */
const PROGRAM = `
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { FakeClock } from ${sourceOf("base/testing/fake-clock.ts")};
import { Auditor } from ${sourceOf("node/datapath/audit/auditor.ts")};
import { silentLogger } from ${sourceOf("base/logger.ts")};
import { Datapath } from ${sourceOf("node/datapath/datapath.ts")};
import { openConntrack } from ${sourceOf("kernel/conntrack/conntrack-socket.ts")};
import { openNft } from ${sourceOf("kernel/nft/open-nft.ts")};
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
const nft = await openNft();
const conntrack = await openConntrack();
const open = () => new Datapath(
  { log: silentLogger, nft, conntrack },
  { memoPath: directory + "/memo.json" },
);
const start = async () => (await open().apply(view)).changes > 0;
const changes = { first: await start(), same: await start() };
ip("route", "del", "10.255.10.5");
changes.route = await start();
execFileSync("nft", ["delete", "element", "inet", "weft", "hairpin", "{ 10.255.10.5 . 10.255.10.5 }"]);
changes.element = await start();
execFileSync("nft", ["flush", "chain", "inet", "weft", "nat_postrouting"]);
changes.rule = await start();

// This auditor gets no events.
const datapath = open();
changes.repaired = (await datapath.apply(view)).changes > 0;
const clock = new FakeClock();
const auditor = new Auditor({ datapath, clock, log: silentLogger }, { watchNft: () => ({ close() {} }), watchNetwork: () => ({ close() {} }) });
const audit = datapath.audit.bind(datapath);
const nextAudit = async (afterMs) => {
  const { promise, resolve } = Promise.withResolvers();
  datapath.audit = (...args) => { const done = audit(...args); resolve(done); return done; };
  clock.advance(afterMs);
  const repairs = await promise;
  await new Promise(setImmediate);
  return repairs.map(({ text }) => text);
};
auditor.start();
await nextAudit(1_000);
const audits = [await nextAudit(30_000)];
ip("neighbour", "del", "10.255.0.3", "dev", "weft0");
audits.push(await nextAudit(30_000), await nextAudit(30_000));
await auditor.stop();
await nft.close();
rmSync(directory, { recursive: true });
console.log(JSON.stringify({ changes, audits }));`;

it("a start and the next regular audit repair each difference", { skip: whyNot() }, () => {
  const argv = ["--net", process.execPath, "--disable-warning=ExperimentalWarning"];
  const options = { encoding: "utf8", cwd: import.meta.dirname } as const;
  const output = execFileSync("unshare", [...argv, "--input-type=module", "-e", PROGRAM], options);
  assert.deepEqual(JSON.parse(output), {
    changes: { first: true, same: false, route: true, element: true, rule: true, repaired: false },
    audits: [[], ["neighbour 10.255.0.3 was missing or different"], []],
  });
});
