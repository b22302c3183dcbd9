/** Changes the rules of two network namespaces at once, from a process with many open files. Fails by an assertion. */
import assert from "node:assert/strict";
import { openSync } from "node:fs";
import { nftIn, openNft } from "../../../src/kernel/nft/open-nft.ts";
import { emptyNamespace } from "./empty-namespace.ts";

const ROUNDS = 20;

using container = await emptyNamespace();
const host = await openNft();
const other = nftIn(container.path);
const generation = host.generation();
for (let round = 0; round < ROUNDS; round++) {
  // Takes each low descriptor that has become free.
  while (openSync("/dev/null", "r") < 1_100);
  await Promise.all([
    host.run(`add table inet host\nadd chain inet host c${round}\n`),
    other.run(`add table inet other\nadd chain inet other c${round}\n`),
  ]);
}
assert.equal(host.generation(), generation + ROUNDS);
assert.equal(await host.list("table inet other"), undefined);
assert.equal(await other.list("table inet host"), undefined);
assert.match(JSON.stringify(await other.list("table inet other")), /"c0".*"c19"/);

await assert.rejects(other.run("add chain inet other new\nadd rule inet other none accept\n"), {
  message: /^nft refused "add rule inet other none accept": No such file/,
});
assert.doesNotMatch(container.run("nft", "list", "ruleset"), /new/);
await assert.rejects(nftIn("/run/netns/nobodys").run("add table inet lost\n"), /ENOENT/);

assert.equal(host.isDormant("host"), false);
await host.run("add table inet host { flags dormant; }\n");
assert.deepEqual([host.isDormant("host"), host.isDormant("none")], [true, false]);
host.close();
console.log(host.version);
