/**
 * A program for a guest whose clock counts instructions (test/kernel/run.sh). It measures a request that crosses between two
 * hosts, before and after `weft encryption on`.
 */
import assert from "node:assert/strict";
import type { EncryptionSettingAnswer } from "../../src/daemon/api/weft/mesh/encryption-setting.ts";
import { Lab } from "../../src/lab/lab.ts";
import { runOk } from "../../src/lab/process.ts";
import { Cluster } from "../control/cluster.ts";
import { lineOf, REMOTE_PATHS, type RemoteCosts } from "./costs.ts";
import { costOf, publish, ROUNDS, unpublish } from "./requests.ts";

/** The Engine cannot load modules from a host of the lab. */
const MODULES = ["br_netfilter", "vxlan", "nf_conntrack", "veth"];

await runOk(["modprobe", "--all", ...MODULES]);
const lab = await Lab.create({ hosts: 2, clients: 1, images: ["nginx"] });
const cluster = new Cluster("Weft", lab.hosts);
await cluster.form();
const plain = await measure();
await unpublish(cluster);
const setting = (await cluster.call("POST", "/weft/encryption/on")) as EncryptionSettingAnswer;
assert.deepEqual(setting.Encrypted, ["ingress"]);
process.stdout.write(lineOf({ plain, encrypted: await measure() }));
process.exit();

async function measure(): Promise<RemoteCosts> {
  await publish(cluster, lab.client(), lab.host(2));
  const requests: Record<keyof RemoteCosts, number[]> = { "kept-remote": [], "new-remote": [] };
  for (let round = 0; round < ROUNDS; round++) {
    for (const path of REMOTE_PATHS)
      requests[path].push(await costOf(cluster, lab.client(), cluster.manager, path));
  }
  return requests;
}
