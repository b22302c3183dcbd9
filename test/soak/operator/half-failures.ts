/** One part of a host fails, and the rest works: its keeper, its link, or its way to the other nodes. */
import assert from "node:assert/strict";
import { setTimeout as pause } from "node:timers/promises";
import type { Host } from "../../../src/lab/host.ts";
import { until } from "../../../src/lab/until.ts";
import { get } from "../../support/get.ts";
import { whileCutOff } from "../../support/half-dead.ts";
import { allowedMs } from "../checks/harm.ts";
import { holdersOf } from "../checks/kernels.ts";
import { askWhy } from "../checks/why.ts";
import type { Life } from "../life.ts";
import type { Operation } from "../operations.ts";
import { allReady, unplanned } from "./hosts.ts";
import { CUT_MS, floatingAddresses } from "./network.ts";

/** The limit of operate/node-failures.md. */
const KEEPER_REPLACED_MS = 10_000;
/** A cut has to end before a task with data stops waiting for its node, after 30 s. */
const LASTS_MS_MAX = 28_000;
const LOSS_PERCENT = 20;

export function hangKeeper(life: Life, host: Host): Operation {
  const keeperPid = async () =>
    ((await get(host.path("/run/weft/keeper.sock"), "/status")) as { pid: number }).pid;
  return unplanned(`the keeper of ${host.name} hangs`, async () => {
    const hung = await keeperPid();
    await life.cluster.outage("host hangs", host, async () => {
      await host.execOk(["kill", "-STOP", `${hung}`]);
      const timeoutMs = allowedMs(KEEPER_REPLACED_MS, life.slowness);
      await until(async () => (await keeperPid()) !== hung, { what: "a new keeper", timeoutMs });
    });
    await allReady(life);
  });
}

export function losePackets(life: Life, host: Host): Operation {
  const other = life.cluster.lab.hosts.find((one) => one !== host) ?? host;
  return unplanned(`the link of ${host.name} loses packets`, async () => {
    const isNamed = async () => JSON.stringify(await askWhy(other)).includes('"packet-loss"');
    await life.cluster.outage("link is lossy", host, async () => {
      await host.loss(LOSS_PERCENT);
      try {
        await until(isNamed, { what: "weft why to name the loss", intervalMs: 1_000 });
      } finally {
        await host.loss(0);
      }
    });
    await allReady(life);
  });
}

export function cutHolderFromPeers(life: Life): Operation {
  const { hosts } = life.cluster.lab;
  const operation = unplanned("the holder of a floating address loses its peers", async () => {
    const addresses = floatingAddresses(life);
    const [holder] = addresses.flatMap(await holdersOf(hosts));
    assert.ok(holder !== undefined, "no host has a floating address");
    await life.cluster.outage("host dies", holder, (stranded) =>
      whileCutOff(holder, hosts, async () => {
        await pause(CUT_MS);
        // Each address has to answer. The connections may break when the cut ends.
        const isFloating = (address: string) => addresses.includes(address);
        await life.checks.keepConnections(isFloating, stranded, LASTS_MS_MAX - CUT_MS);
      }),
    );
    await allReady(life);
  });
  return { ...operation, isPossible: () => floatingAddresses(life).length > 0 };
}
