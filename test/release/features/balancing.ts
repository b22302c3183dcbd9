/** How a task is chosen. */
import assert from "node:assert/strict";
import { parseAnswer } from "../../../src/lab/images.ts";
import type { Features } from "../installed-cluster.ts";

const GLOBAL = "-p 8080:80 --mode global nginx";

export const BALANCING: Features = {
  async "each node prefers its own task"(cluster) {
    await cluster.create("web", `--label weft.balance.prefer=node ${GLOBAL}`);
    // The columns of the nodes are in the order of their IDs.
    for (const pattern of [
      /WANTED +(\w+) [^]*\1 +live +live 100% +live 0%/,
      /(\w+)\n[^]*\1 +live +live 0% +live 100%/,
    ])
      await cluster.n1.shows("weft mesh web", pattern);
  },

  async "a sticky client reaches one task through both nodes"(cluster) {
    await cluster.create("web", `--label weft.balance.sticky=client ${GLOBAL}`);
    await cluster.n1.shows("weft mesh web", /live [45]\d%.* live [45]\d%/);
    const tasks = new Set<string>();
    for (let round = 0; round < 10; round++) {
      for (const { ip } of cluster.hosts)
        tasks.add(parseAnswer(await cluster.get(`http://${ip}:8080/`)).task);
    }
    assert.equal(tasks.size, 1);
  },
};
