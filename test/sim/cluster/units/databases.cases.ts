/** A database on a directory that all hosts share. Its program runs on n2, and never twice. */
import assert from "node:assert/strict";
import type { WhyAnswer } from "../../../../src/daemon/api/weft/reports/why-answer.ts";
import { isolate } from "../faults/networks.ts";
import type { SimNode } from "../node.ts";
import { setAvailability } from "../operations/nodes.ts";
import { create, setImage } from "../operations/services.ts";
import type { Stage } from "../run.ts";
import { scenario } from "../scenario.ts";

const SIZE = { nodes: 2, managers: 1 };
const Image = "database:latest";
const Mounts = [{ Type: "bind", Source: "/nfs", Target: "/data" }];
const LOOK_MS = 10;

async function onShare({ cluster, random, converge }: Stage) {
  const [n1, n2] = cluster.nodes as [SimNode, SimNode];
  const hosts = () => String(cluster.programs.map(({ host }) => host.name));
  await converge();
  for (const { engine } of [n1, n2]) engine.directories.mount("/nfs", "shared");
  await setAvailability(cluster, random, n1, "pause");
  await create(cluster, random, {
    Name: "files1",
    TaskTemplate: { ContainerSpec: { Image, Mounts } },
    Mode: { Replicated: { Replicas: 1 } },
    UpdateConfig: { Parallelism: 1, Order: "start-first" },
  });
  await converge();
  await setAvailability(cluster, random, n1, "active");
  /** The hosts that run the program after this time. */
  async function hostsAfter(seconds: number): Promise<string> {
    for (let ms = 0; ms < seconds * 1_000; ms += LOOK_MS) {
      assert.ok(cluster.programs.length <= 1, `the database runs on ${hosts()}`);
      await cluster.world.sleep(LOOK_MS);
    }
    return hosts();
  }
  return { n1, n2, hostsAfter };
}

scenario("databases: a start-first update ends the old program first", SIZE, async (stage) => {
  const { cluster, random } = stage;
  const { hostsAfter } = await onShare(stage);
  const [old] = cluster.programs;
  const [hosts] = await Promise.all([hostsAfter(15), setImage(cluster, random, "files1", Image)]);
  assert.match(hosts, /^n\d$/);
  assert.notEqual(cluster.programs[0], old);
});

scenario("databases: a cut-off node keeps its task, also if it is drained", SIZE, async (stage) => {
  const { cluster, random } = stage;
  const { n1, n2, hostsAfter } = await onShare(stage);
  const reconnect = isolate(cluster, n2.host);
  assert.equal(await hostsAfter(60), "n2");
  await setAvailability(cluster, random, n2, "drain");
  assert.equal(await hostsAfter(120), "n2");
  const { Services } = await cluster.ask<WhyAnswer>(n1, "GET", "/weft/why?name=files1");
  assert.match(
    Services[0]?.Causes[0]?.Problem ?? "",
    /the service waits for n2, where it may still write/,
  );
  reconnect();
  assert.equal(await hostsAfter(60), "n1");
});

scenario("databases: a host that shuts down reports the task's end", SIZE, async (stage) => {
  const { n2, hostsAfter } = await onShare(stage);
  await n2.stopDaemon({ isHostStopping: true });
  n2.powerOff();
  assert.equal(await hostsAfter(10), "n1");
});
