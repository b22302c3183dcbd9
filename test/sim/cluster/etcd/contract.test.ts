/** The model of etcd and etcd itself pass the same tests. */
import "../platform/install.ts";
import { describe, test } from "node:test";

const { missingEtcd } = await import("../../../../src/manager/etcd/testing/with-etcd.ts");
const { CONTRACT } = await import("./contract.ts");
const { simulated } = await import("./simulated.ts");

const SEEDS = 5;

describe("the model of etcd", () => {
  for (const [name, run] of Object.entries(CONTRACT)) {
    test(name, async () => {
      for (let seed = 1; seed <= SEEDS; seed++) await simulated(run, seed);
    });
  }
});

describe("etcd", { skip: missingEtcd() }, () => {
  for (const [name, run] of Object.entries(CONTRACT)) test(name, run);
});
