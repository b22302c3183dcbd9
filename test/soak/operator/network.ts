/** Operations on the hosts' network, addresses and ports. */
import assert from "node:assert/strict";
import { setTimeout as pause } from "node:timers/promises";
import type { Host } from "../../../src/lab/host.ts";
import type { Service } from "../../../src/lab/process.ts";
import { until } from "../../../src/lab/until.ts";
import { floatingOf, isAtNodes } from "../checks/app-probes.ts";
import { allowedMs, DEAD_NODE_MS } from "../checks/harm.ts";
import { holdersOf } from "../checks/kernels.ts";
import type { Life } from "../life.ts";
import type { Operation } from "../operations.ts";
import type { DeployedApp } from "../stacks/stacks.ts";
import { beginLongMigration, planned } from "./deploys.ts";
import { allReady, unplanned } from "./hosts.ts";

/** Long enough for the others to declare a node dead. */
export const CUT_MS = 6_000;
const PROXY_PORTS = [80, 443];
const NAMED_STACKS = ["edge", "shop", "blog"] as const;

export function cut(life: Life, host: Host): Operation {
  return unplanned(`cut ${host.name} off for a moment`, () => cutOff(life, host));
}

export function cutMigration(life: Life): Operation {
  return unplanned("cut off the node of a running migration", async () => {
    await beginLongMigration(life);
    const filter = ["--filter", "label=com.docker.swarm.service.name=data_migrate"];
    for (const host of life.cluster.lab.hosts) {
      if ((await host.engineOk(["ps", "--quiet", ...filter])) !== "")
        return await cutOff(life, host, drawClient);
    }
    assert.fail("no host runs the migration");
  });
}

export function cutHolder(life: Life): Operation {
  const operation = unplanned("cut off the holder of a floating address", async () => {
    const [holder] = floatingAddresses(life).flatMap(await holdersOf(life.cluster.lab.hosts));
    await cutOff(life, holder ?? assert.fail("no host has a floating address"), drawClient);
  });
  return { ...operation, isPossible: () => floatingAddresses(life).length > 0 };
}

export function moveAddresses(life: Life, to: Host): Operation {
  const operation = planned(`move the floating addresses to ${to.name}`, async () => {
    for (const address of floatingAddresses(life)) await to.execOk(moveCommand(life, address, to));
  });
  return { ...operation, isPossible: () => floatingAddresses(life).length > 0 };
}

/** A program takes a port while its stack is removed. The other nodes and the floating address have to serve. */
export function takePort(life: Life, host: Host): Operation {
  return planned(`a program on ${host.name} takes a port of blog`, async () => {
    const { stacks } = life;
    const { name, port, floating } = stacks.apps.find(({ stack }) => stack === "blog") ?? {};
    if (port === undefined || floating === undefined) return;
    await stacks.remove("blog");
    const program = await listenAt(host, port);
    try {
      await stacks.deploy("blog");
      await life.settled();
      // Weft should refuse this, or undo it.
      await host.exec(moveCommand(life, floating, host));
      const app = stacks.apps.find((one) => one.name === name);
      if (app === undefined || app.labels["weft.hold"] === "true") return;
      await life.check({
        isExcused: ({ request }) => request.address === host.ip && request.port === port,
        // A service that answers only at its floating address loses no client.
        services: isAtNodes(app) ? [app.name] : [],
      });
    } finally {
      await program.end();
    }
  });
}

/** A web server takes a worker's ports while no service has a name. The floating addresses have to avoid that node. */
export function takeProxyPorts(life: Life): Operation {
  return planned("a program on n3 takes the proxy's ports", async () => {
    const { stacks, cluster } = life;
    const host = cluster.lab.host(3);
    for (const stack of NAMED_STACKS) await stacks.remove(stack);
    const programs = await Promise.all(PROXY_PORTS.map((port) => listenAt(host, port)));
    try {
      for (const stack of NAMED_STACKS) await stacks.deploy(stack);
      await life.settled();
      await stacks.renameSite();
      for (const address of floatingAddresses(life))
        await host.exec(moveCommand(life, address, host));
      const named = runningApps(life).flatMap((app) => (app.host === undefined ? [] : app.name));
      await life.check({
        isExcused: ({ request }) =>
          request.address === host.ip && PROXY_PORTS.includes(request.port),
        services: stacks.hasDefault ? [...named, "edge_traefik"] : named,
      });
    } finally {
      for (const program of programs) await program.end();
    }
  });
}

async function listenAt(host: Host, port: number): Promise<Service> {
  const isFree = async () => (await host.execOk(["ss", "-Hlnt", `sport = :${port}`])) === "";
  await until(isFree, { what: `port ${port} of ${host.name} to be free` });
  return await host.spawn(["busybox", "nc", "-ll", "-p", `${port}`, "-e", "true"]);
}

/** The host holds the floating addresses on its side of the cut. Connections to the other holders have to survive its return. */
async function cutOff(life: Life, host: Host, beforeReturn?: typeof drawClient): Promise<void> {
  // The manual allows the reset of a drawn connection if it has the port of one that was open at the cut.
  if (beforeReturn !== undefined)
    await life.checks.surroundings.lan.call({ requests: [], close: "connections" });
  const kept = await life.cluster.outage("host dies", host, async (stranded) => {
    await host.loss(100);
    await pause(CUT_MS);
    try {
      const isFloating = (address: string) => floatingAddresses(life).includes(address);
      const restMs = Math.max(0, allowedMs(DEAD_NODE_MS, life.slowness) - CUT_MS);
      const opened = await life.checks.keepConnections(isFloating, stranded, restMs);
      await beforeReturn?.(life, host);
      return opened;
    } finally {
      await host.loss(0);
    }
  });
  await allReady(life);
  await life.check();
  await life.expect(await kept());
}

/** The client learns the host's MAC address, as if the cut had ended between the host's probe and its announcement. */
async function drawClient(life: Life, host: Host): Promise<void> {
  const mac = (await host.execOk(["cat", "/sys/class/net/eth0/address"])).trim();
  for (const address of floatingAddresses(life)) {
    const entry = [address, "lladdr", mac, "dev", "eth0", "nud", "reachable"];
    await life.cluster.lab.client().execOk(["ip", "neighbour", "replace", ...entry]);
  }
}

function runningApps({ stacks }: Life): readonly DeployedApp[] {
  return stacks.apps.filter(({ labels }) => labels["weft.hold"] !== "true");
}

export function floatingAddresses(life: Life): readonly string[] {
  return runningApps(life).flatMap((app) => floatingOf(app) ?? []);
}

function moveCommand({ cluster }: Life, address: string, to: Host): readonly string[] {
  return [cluster.program, "floating", "move", address, to.name];
}
