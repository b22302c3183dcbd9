/** Drains each node in turn, under a cluster's volume policy. A service without labels commits a row at each step. */
import assert from "node:assert/strict";
import { until } from "../../../src/lab/until.ts";
import { Swarm } from "../../support/swarm.ts";
import { breach } from "../checks/fault.ts";
import type { Life } from "../life.ts";
import { drainNode, type Operation } from "../operations.ts";
import { planned } from "./deploys.ts";

/** The name of the service and of its volume. */
const LEDGER = "ledger";
const FILE = "/data/rows";

export function drainRound(life: Life, policy: "stay" | "leave"): Operation {
  return planned(`drain each node in turn, with the volume policy ${policy}`, async () => {
    const { cluster } = life;
    const { lab, manager, program } = cluster;
    await manager.execOk([program, "volume", "policy", policy]);
    const swarm = new Swarm(lab);
    await swarm.create(
      LEDGER,
      "--init",
      `--mount=src=${LEDGER},dst=/data`,
      "busybox:latest",
      "sleep",
      "99999",
    );
    /** The host that has acknowledged each row. */
    const writers: string[] = [];
    const commit = async () => {
      const [{ host, containerID } = assert.fail()] = await swarm.converged(LEDGER);
      const script = `echo ${writers.length} >>${FILE}; cat ${FILE}`;
      const rows = (await host.engineOk(["exec", containerID, "sh", "-c", script])).split("\n");
      writers.push(host.name);
      const elsewhere = writers.filter((_, row) => !rows.includes(`${row}`));
      const why = (await manager.exec([program, "why", LEDGER])).stdout;
      const warning = /Warning:.* volume .*/.exec(why)?.[0] ?? "";
      const lost = elsewhere.filter((name) => policy === "stay" || !warning.includes(name));
      if (lost.length > 0) life.record([breach(`${LEDGER} keeps its rows of ${lost.join()}`, why)]);
    };
    try {
      await commit();
      for (const number of [1, 2, 3]) {
        await drainNode(number).run(cluster);
        await commit();
      }
    } finally {
      await swarm.docker("service", "rm", LEDGER);
      for (const host of lab.hosts)
        await until(
          async () => (await host.engine(["volume", "rm", "--force", LEDGER])).code === 0,
          { what: "the volume's removal" },
        );
    }
  });
}
