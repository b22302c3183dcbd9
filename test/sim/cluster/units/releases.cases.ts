import assert from "node:assert/strict";
import { servedPorts } from "../checks/convergence.ts";
import type { Cluster } from "../cluster.ts";
import { deployRelease, releasesOfStack, rollBackStack, STACK } from "../operations/releases.ts";
import { scenario } from "../scenario.ts";

const resultsOf = (cluster: Cluster) => releasesOfStack(cluster).map(({ state }) => state.kind);

scenario(
  "failed releases and a rollback cost no request",
  { nodes: 2, managers: 1 },
  async ({ cluster, random, converge }) => {
    await deployRelease(cluster, random, undefined);
    await converge();
    for (const defect of ["front", "migrate", undefined, "worker"] as const) {
      cluster.calm = { entries: new Set(cluster.nodes), ports: servedPorts(cluster) };
      await deployRelease(cluster, random, defect);
      await converge();
    }
    assert.deepEqual(resultsOf(cluster), ["good", "failed", "failed", "good", "failed"]);
    await rollBackStack(cluster, random);
    await converge();
    assert.ok((cluster.counts.get("connections") ?? 0) > 100);
  },
);

scenario(
  "the next leader undoes a release, and other managers pass large ones on",
  { nodes: 3, managers: 3 },
  async ({ cluster, random, converge }) => {
    await converge();
    const follower = () =>
      cluster.managers.find((node) => node !== cluster.leader) ?? assert.fail();
    await deployRelease(cluster, random, undefined, follower());
    await converge();
    await deployRelease(cluster, random, "front", follower());
    const leader = cluster.leader ?? assert.fail();
    leader.daemon?.kill();
    const isUndone = () => (resultsOf(cluster)[1] === "failed" ? undefined : "no undo");
    assert.equal(await cluster.until(120_000, isUndone), undefined);
    leader.startDaemon();
    await converge();
    // More than any other request may have.
    const Data = Buffer.alloc(1_000_000, STACK).toString("base64");
    const Configs = [1, 2, 3, 4].map((at) => ({ Name: `part${at}`, Data }));
    await cluster.ask(follower(), "POST", "/weft/stacks/files/releases", { Configs });
    assert.equal(cluster.objects?.list("config").length, 4);
  },
);
