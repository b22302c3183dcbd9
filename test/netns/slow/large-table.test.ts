/** A large table is read from the kernel, a small one from nftables' listing. Both have the same content. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { it } from "node:test";
import { whyNot } from "../datapath/lab.ts";

const moduleAt = (path: string) =>
  JSON.stringify(new URL(`../../../src/${path}`, import.meta.url).pathname);
const VIEWS = 15;

/** Runs in a namespace of its own. Prints the differences, and the sets that had elements. */
const PROGRAM = `
import { execFileSync } from "node:child_process";
import * as fc from "fast-check";
import { hasMesh } from ${moduleAt("shared/mesh/gate.ts")};
import { desired } from ${moduleAt("node/datapath/desired/desired.ts")};
import { anyView, makeEndpoint, makeFacts, makeService, makeView } from ${moduleAt("node/datapath/testing/datapath-views.ts")};
import { TABLE, TABLE_LISTING } from ${moduleAt("shared/mesh/kernel-names.ts")};
import { decodeTable } from ${moduleAt("kernel/nft/decode.ts")};
import { readLargeTable } from ${moduleAt("node/datapath/apply/large-table.ts")};
import { openNft } from ${moduleAt("kernel/nft/open-nft.ts")};
import { planTransaction } from ${moduleAt("kernel/nft/nft-plan.ts")};
import { commit } from ${moduleAt("kernel/nft/commit.ts")};
const nft = await openNft();
const plain = ({ chains, sets }) => JSON.stringify([[...chains].sort(), [...sets].map(([name, { kind, elements }]) => [name, kind, [...elements].sort()]).sort()]);
const filled = new Set(), differences = [], found = [];
const isFound = () => hasMesh(execFileSync("nft", ["list", TABLE_LISTING], { encoding: "utf8" }));
const ports = [{ protocol: "udp", publishedPort: 65535, targetPort: 53 }], endpoints = [makeEndpoint({ ipv6Ports: ["udp/53"] })];
const sticky = makeView({ services: [makeService(53, { ports, endpoints, balance: { sticky: true } })] });
for (const view of [sticky, ...(await fc.sample(anyView, { numRuns: ${VIEWS}, seed: 7 }))]) {
  const table = desired(view, makeFacts(view)).ruleset.get(TABLE);
  const wanted = new Map([[TABLE, table]]);
  await commit(nft, planTransaction(new Map(), wanted));
  const listed = decodeTable(await nft.list("table " + TABLE));
  const read = await readLargeTable(nft, "weft", "hairpin", 0);
  if (plain(read) !== plain(listed)) differences.push([plain(read), plain(listed)]);
  differences.push(...planTransaction(new Map([[TABLE, read]]), wanted));
  for (const [name, { elements }] of read.sets) if (elements.size > 0) filled.add(name);
  if (found.length === 0) found.push(isFound());
  await nft.run("delete table " + TABLE);
}
found.push(isFound());
nft.close();
console.log(JSON.stringify({ differences, found, filled: [...filled] }));`;

it("a table has the same elements in both readings", { skip: whyNot() }, () => {
  const argv = ["--net", process.execPath, "--disable-warning=ExperimentalWarning"];
  const options = { encoding: "utf8", cwd: import.meta.dirname } as const;
  const output = execFileSync("unshare", [...argv, "--input-type=module", "-e", PROGRAM], options);
  const { differences, found, filled } = JSON.parse(output) as {
    readonly differences: readonly unknown[];
    readonly found: readonly boolean[];
    readonly filled: readonly string[];
  };
  assert.deepEqual(differences, []);
  assert.deepEqual(
    found,
    [true, false],
    "the keeper finds the mesh's table exactly while it exists",
  );
  for (const name of [
    "reserved_ports",
    "hairpin6",
    "services",
    "tcp_choices",
    "udp_choices6",
    "udp_groups6",
    "buckets",
    "allowed",
  ]) {
    assert.ok(filled.includes(name), `no view had an element in ${name}`);
  }
});
