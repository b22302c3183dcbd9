/** The operations on the cluster under load. Each resolves when everything has settled again. */
import type { Random } from "../../src/base/random.ts";
import { randomBelow } from "../../src/base/random.ts";
import { LabError } from "../../src/lab/errors.ts";
import { unixHttp } from "../../src/lab/unix-http.ts";
import { until } from "../../src/lab/until.ts";
import { HTTPKeeperClient } from "../../src/node/keeper/client.ts";
import { KEEPER_SOCKET } from "../../src/node/keeper/protocol.ts";
import {
  ALL_PORT,
  ECHO_PORT,
  echoOn,
  NETWORK,
  NEXT_IMAGE,
  PUBLISHED,
  type PublishedName,
  SERVICES,
  type ServiceName,
  type SoakCluster,
} from "./cluster.ts";

export interface Operation {
  readonly name: string;
  /**
   * Whether a user does this on purpose. Then no request may fail. Failures of tasks and nodes are unplanned,
   * and happen within `cluster.outage`.
   */
  readonly planned: boolean;
  /** The service that has no task for a moment, so its clients may wait. */
  readonly interrupted?: ServiceName;
  /** The soak does not draw the operation while it would have nothing to act on. */
  isPossible?(): boolean;
  run(cluster: SoakCluster): Promise<void>;
}

const START_FIRST = ["--update-order", "start-first", "--rollback-order", "start-first"];
const STOP_FIRST = ["--update-order", "stop-first", "--rollback-order", "stop-first"];

export type Order = "start-first" | "stop-first";

/** Replaces every task without a change of the spec. */
export function force(service: ServiceName, order: Order): Operation {
  return planned(`update --force ${service}, ${order}`, async (cluster) => {
    await cluster.update(service, "--force", ...orderFlags(order));
  });
}

export function changeEnv(service: ServiceName, value: number, order: Order): Operation {
  return planned(`update --env-add ${service}, ${order}`, async (cluster) => {
    await cluster.update(service, "--env-add", `SOAK=${value}`, ...orderFlags(order));
  });
}

/** Updates to another image and back. */
export function changeImage(order: Order): Operation {
  return planned(`update --image web and rollback, ${order}`, async (cluster) => {
    const flags = ["--no-resolve-image", "--update-parallelism", "2", ...orderFlags(order)];
    await cluster.update("web", "--image", NEXT_IMAGE, ...flags);
    await cluster.settled();
    await cluster.docker("service", "rollback", "--detach", "web");
  });
}

/** Starts another update before the first one is complete. */
export function changeTwice(service: ServiceName, order: Order): Operation {
  return planned(`update --env-add ${service} during its update, ${order}`, async (cluster) => {
    for (const value of ["first", "second"]) {
      await cluster.update(service, "--env-add", `SOAK=${value}`, ...orderFlags(order));
    }
  });
}

/** Scales up and down during an update. */
export function scaleDuringUpdate(service: ServiceName, most: number, order: Order): Operation {
  return planned(`scale ${service} to ${most} and back during its update`, async (cluster) => {
    const before = await cluster.replicas(service);
    await cluster.update(service, "--force", ...orderFlags(order));
    for (const count of [most, before]) {
      await cluster.docker("service", "scale", "--detach", `${service}=${count}`);
    }
  });
}

/** Updates to tasks that cannot start. The update config then rolls back. */
export function failUpdate(service: ServiceName, order: Order): Operation {
  return planned(`update --entrypoint of ${service} that fails, ${order}`, async (cluster) => {
    const fails = ["--entrypoint", "/nowhere", "--update-failure-action", "rollback"];
    const watched = ["--update-monitor", "1s", "--rollback-monitor", "1s"];
    await cluster.update(service, ...fails, ...watched, ...orderFlags(order));
    await rolledBack(cluster, service);
  });
}

/** Deploys a version that never gets healthy. Before it fails, the deploy is repeated and a node is drained. */
export function failUpdateInDrain(service: ServiceName, number: number, order: Order): Operation {
  return planned(
    `deploy a sick ${service} twice and drain n${number}, ${order}`,
    async (cluster) => {
      const sick = [
        "--health-cmd",
        "exit 1",
        "--health-interval",
        "4s",
        "--update-parallelism",
        "1",
      ];
      const flags = [...sick, "--update-failure-action", "rollback", ...orderFlags(order)];
      for (let deploys = 0; deploys < 2; deploys++) await cluster.update(service, ...flags);
      await setAvailability(cluster, "drain", [`n${number}`]);
      await rolledBack(cluster, service);
      await setAvailability(cluster, "active", [`n${number}`]);
    },
  );
}

/** Rolls back in the middle of an update. */
export function rollbackEarly(order: Order): Operation {
  return planned(`rollback during an update, ${order}`, async (cluster) => {
    await cluster.update("web", "--env-add", "SOAK=early", ...orderFlags(order));
    await cluster.docker("service", "rollback", "--detach", "web");
  });
}

/** Scales to each of these numbers. A service with one task has a gap whenever that task is replaced. */
export function scale(service: ServiceName, ...replicas: readonly number[]): Operation {
  return planned(`scale ${service} to ${replicas.join(", ")}`, async (cluster) => {
    for (const count of replicas) {
      await cluster.docker("service", "scale", "--detach", `${service}=${count}`);
      await cluster.settled();
    }
  });
}

/** Runs several operations at once. Each must use its own services and nodes. */
export function together(...operations: readonly Operation[]): Operation {
  return {
    name: operations.map(({ name }) => name).join(" beside "),
    planned: operations.every(({ planned }) => planned),
    run: async (cluster) => {
      await Promise.all(operations.map((operation) => operation.run(cluster)));
    },
  };
}

/** Drains nodes. The remaining ones have to take all tasks. */
export function drainNode(...numbers: readonly number[]): Operation {
  const nodes = numbers.map((number) => `n${number}`);
  return planned(`drain and activate ${nodes.join(" and ")}`, async (cluster) => {
    await setAvailability(cluster, "drain", nodes);
    await Promise.all(nodes.map((node) => cluster.left(node)));
    await cluster.settled();
    await setAvailability(cluster, "active", nodes);
  });
}

/** Activates a node again while its tasks are still moving. */
export function drainBriefly(number: number): Operation {
  return planned(`drain n${number} and change one's mind`, async (cluster) => {
    await setAvailability(cluster, "drain", [`n${number}`]);
    await setAvailability(cluster, "active", [`n${number}`]);
  });
}

/** Updates a service while a node is paused. */
export function updatePaused(service: ServiceName, number: number, order: Order): Operation {
  return planned(`update ${service} with n${number} paused, ${order}`, async (cluster) => {
    await setAvailability(cluster, "pause", [`n${number}`]);
    await cluster.update(service, "--force", ...orderFlags(order));
    await cluster.settled();
    await setAvailability(cluster, "active", [`n${number}`]);
  });
}

/** Moves the label that a service is bound to from one node to the next. */
export function moveLabel(service: ServiceName, from: number): Operation {
  const to = (from % 3) + 1;
  const constraint = "node.labels.soak==here";
  return planned(`${service} follows a label from n${from} to n${to}`, async (cluster) => {
    const label = (...args: readonly string[]) => cluster.docker("node", "update", ...args);
    await label("--label-add", "soak=here", `n${from}`);
    await cluster.update(service, "--constraint-add", constraint);
    await cluster.settled();
    await label("--label-add", "soak=here", `n${to}`);
    await label("--label-rm", "soak", `n${from}`);
    await cluster.settled();
    await cluster.update(service, "--constraint-rm", constraint);
    await label("--label-rm", "soak", `n${to}`);
  });
}

/** Updates with a limit of tasks per node that leaves no extra room. */
export function limitPerNode(service: PublishedName, order: Order): Operation {
  return planned(`--replicas-max-per-node of ${service}, ${order}`, async (cluster) => {
    const most = Math.ceil((await cluster.replicas(service)) / cluster.lab.hosts.length);
    const limit = (count: number) =>
      cluster.update(service, "--replicas-max-per-node", `${count}`, ...orderFlags(order));
    await limit(most + 1);
    await cluster.settled();
    await limit(0);
  });
}

export function changeResources(service: ServiceName, megabytes: number, order: Order): Operation {
  return planned(`update --limit-memory of ${service}, ${order}`, async (cluster) => {
    const memory = ["--limit-memory", `${megabytes}M`, "--reserve-memory", `${megabytes / 4}M`];
    await cluster.update(service, ...memory, ...orderFlags(order));
  });
}

/** Changes the port that the tasks listen on. The published port stays and must reach old and new tasks. */
export function changeTarget(order: Order): Operation {
  return planned(`update --args and target port of echo, ${order}`, async (cluster) => {
    for (const [from, to] of [
      [7, 8],
      [8, 7],
    ] as const) {
      const ports = ["--publish-rm", `${from}`, "--publish-add", `${ECHO_PORT}:${to}`];
      const args = ["--args", `sh -c '${echoOn(to)}'`];
      await cluster.update("echo", ...args, ...ports, ...orderFlags(order));
      await cluster.settled();
    }
  });
}

/** Changes the target port, and rolls back while the old tasks still serve. */
export function rollbackTarget(order: Order): Operation {
  return planned(`rollback of a new target port of echo, ${order}`, async (cluster) => {
    const ports = ["--publish-rm", "7", "--publish-add", `${ECHO_PORT}:8`];
    await cluster.update("echo", "--args", `sh -c '${echoOn(8)}'`, ...ports, ...orderFlags(order));
    await cluster.docker("service", "rollback", "--detach", "echo");
  });
}

/** Changes the image and adds a port in one update. */
export function changeImageAndPorts(order: Order): Operation {
  return planned(`update --image and --publish-add of web, ${order}`, async (cluster) => {
    const image = ["--no-resolve-image", "--image", NEXT_IMAGE];
    await cluster.update("web", ...image, "--publish-add", "8090:80", ...orderFlags(order));
    await cluster.settled();
    await cluster.docker("service", "rollback", "--detach", "web");
  });
}

/** Adds an overlay network, and removes it again. */
export function changeNetworks(service: PublishedName, order: Order): Operation {
  return planned(
    `update --network-add and --network-rm of ${service}, ${order}`,
    async (cluster) => {
      await cluster.update(service, "--network-add", NETWORK, ...orderFlags(order));
      await cluster.settled();
      await cluster.update(service, "--network-rm", NETWORK, ...orderFlags(order));
    },
  );
}

/** Switches to DNS round robin and back. Clients that use the name must always be served. */
export function changeEndpointMode(): Operation {
  return planned("update --endpoint-mode of inner", async (cluster) => {
    for (const mode of ["dnsrr", "vip"]) {
      await cluster.update("inner", "--endpoint-mode", mode);
      await cluster.settled();
    }
  });
}

/** Changes a published port to host mode and back. Nodes without a task meanwhile forward to others. */
export function changePublishMode(): Operation {
  return planned("all goes over to host mode and back", async (cluster) => {
    for (const [before, mode] of [
      ["ingress", "host"],
      ["host", "ingress"],
    ]) {
      const portIn = (name = "") => `mode=${name},published=${ALL_PORT},target=80`;
      const publish = ["--publish-rm", portIn(before), "--publish-add", portIn(mode)];
      await cluster.update("all", ...publish, ...STOP_FIRST);
      await cluster.settled();
    }
  });
}

/** Drains the node of a service's only task. Its clients must reach the next one before it stops. */
export function drainOnlyTask(service: PublishedName): Operation {
  return planned(`drain the node of the only task of ${service}`, async (cluster) => {
    await withOneTask(cluster, service, async () => {
      const place = ["service", "ps", "--filter", "desired-state=running", "--format", "{{.Node}}"];
      const node = (await cluster.docker(...place, service)).trim();
      await cluster.docker("node", "update", "--availability", "drain", node);
      await cluster.left(node);
      await cluster.settled();
      await cluster.docker("node", "update", "--availability", "active", node);
    });
  });
}

/** Updates to an image that does not exist. The only task must continue, also with stop-first. */
export function missImage(service: PublishedName): Operation {
  return planned(
    `update the only task of ${service} to an image that nobody has`,
    async (cluster) => {
      await withOneTask(cluster, service, async () => {
        const image = ["--no-resolve-image", "--image", "127.0.0.1:1/nothing"];
        await cluster.update(
          service,
          ...image,
          "--update-failure-action",
          "rollback",
          ...STOP_FIRST,
        );
        await rolledBack(cluster, service);
        await cluster.settled();
      });
    },
  );
}

/** Reserves more memory than any node has. The only task must continue, although its successor finds no room. */
export function reserveTooMuch(service: PublishedName): Operation {
  return planned(`reserve too much memory for the only task of ${service}`, (cluster) =>
    withOneTask(cluster, service, async () => {
      await cluster.update(service, "--reserve-memory", "500T", ...STOP_FIRST);
      const tasks = ["service", "ps", "--no-trunc", "--format", "{{.DesiredState}} {{.Error}}"];
      const waits = async () =>
        /^Ready .*insufficient/m.test(await cluster.docker(...tasks, service));
      await until(waits, { what: "the successor to wait for a node" });
      await cluster.docker("service", "rollback", "--detach", service);
      await cluster.settled();
    }),
  );
}

/**
 * Replaces a service's only task. Its clients wait until the next one has started. A resolver gives up after
 * three seconds, which a busy machine may take, and clients that use a task's own name may be refused meanwhile.
 */
export function replaceOnlyTask(service: "web" | "echo"): Operation {
  const update = planned(`update --force the only task of ${service}, stop-first`, (cluster) =>
    withOneTask(cluster, service, async () => {
      await cluster.update(service, "--force", ...STOP_FIRST);
      await cluster.settled();
    }),
  );
  return { ...update, interrupted: service };
}

async function withOneTask(
  cluster: SoakCluster,
  service: ServiceName,
  action: () => Promise<void>,
): Promise<void> {
  const before = await cluster.replicas(service);
  await cluster.docker("service", "scale", "--detach", `${service}=1`);
  await cluster.settled();
  await action();
  await cluster.docker("service", "scale", "--detach", `${service}=${before}`);
}

/** Stops a daemon and starts a newer version, whose keeper takes over from the old one. */
export function upgradeDaemon(number: number): Operation {
  return planned(`upgrade the daemon of n${number} to a newer version`, async (cluster) => {
    const host = cluster.lab.host(number);
    const { version, program } = await cluster.newerVersion();
    await host.replaceDaemon(program);
    const keeper = new HTTPKeeperClient({ socketPath: host.path(KEEPER_SOCKET) });
    const isNewer = async () => (await keeper.status()).version.startsWith(version);
    await until(isNewer, { what: `the keeper of n${number} to have the newer version` });
    const metrics = await unixHttp(host.weftSocket, { path: "/metrics" });
    if (!metrics.body.includes(`weft_build_info{version="${version}"`)) {
      throw new LabError(
        `the daemon of n${number} does not have version ${version}: ${metrics.body}`,
      );
    }
  });
}

/** Stops and starts a daemon, as its init system does. */
export function restartDaemon(number: number): Operation {
  return planned(`restart the daemon of n${number}`, (cluster) =>
    cluster.lab.host(number).restartDaemon("SIGTERM"),
  );
}

/** Restarts a daemon during an update. If it is the manager's, the update continues from the store. */
export function restartDuringUpdate(service: ServiceName, number: number, order: Order): Operation {
  return planned(
    `restart the daemon of n${number} while ${service} is updated, ${order}`,
    async (cluster) => {
      await cluster.update(service, "--force", ...orderFlags(order));
      await cluster.lab.host(number).restartDaemon("SIGTERM");
    },
  );
}

/** Kills a daemon. The kernel continues to forward. */
export function killDaemon(number: number): Operation {
  return planned(`kill -9 of the daemon of n${number}`, (cluster) =>
    cluster.lab.host(number).restartDaemon("SIGKILL"),
  );
}

/** Replaces the root certificate. The old one is not trusted afterwards. */
export function rotateRoot(): Operation {
  return planned("swarm ca --rotate", async (cluster) => {
    await cluster.docker("swarm", "ca", "--rotate", "--quiet");
  });
}

/** Kills one task's container on this host. */
export function killTask(service: ServiceName): Operation {
  return {
    name: `kill a task of ${service}`,
    planned: false,
    run: async (cluster) => {
      const { host, container } = await someTask(cluster, service);
      await cluster.outage("tasks end", host, () => host.engineOk(["kill", container]));
      // The replacement is created when the end of the task is known.
      const isKnown = async () => !(await cluster.isRunning(container));
      await until(isKnown, { what: "the task's end to be known" });
      await cluster.settled();
    },
  };
}

/** Stops or restarts a task's container with Docker's own commands. */
export function handleTask(service: ServiceName, command: "stop" | "restart" | "rm -f"): Operation {
  return {
    name: `docker ${command} of a task of ${service}`,
    planned: false,
    run: async (cluster) => {
      const { host, container } = await someTask(cluster, service);
      await cluster.outage("tasks end", host, () =>
        host.engineOk([...command.split(" "), container]),
      );
      await until(async () => !(await cluster.isRunning(container)), {
        what: "the task's end to be known",
      });
      await cluster.settled();
    },
  };
}

/** Restarts the Engine. Its containers end and are replaced. */
export function restartEngine(number: number): Operation {
  return {
    name: `restart the Engine of n${number}`,
    planned: false,
    run: async (cluster) => {
      const host = cluster.lab.host(number);
      await cluster.outage("tasks end", host, () => host.stopEngine());
      await host.startEngine();
      await cluster.settled();
    },
  };
}

/** Restarts the Engine with `live-restore`, so its containers survive. */
export function restartEngineLive(number: number): Operation {
  return planned(
    `restart the Engine of n${number}, which leaves its containers alone`,
    async (cluster) => {
      const host = cluster.lab.host(number);
      host.configureEngine({ "live-restore": true });
      process.kill(host.enginePid(), "SIGHUP");
      const isLive = async () =>
        (await host.engineOk(["info", "--format", "{{.LiveRestoreEnabled}}"])).trim() === "true";
      await until(isLive, { what: "the Engine to keep its containers" });
      await host.restartEngine();
    },
  );
}

/** A host loses its power and starts again later. */
export function crashHost(number: number): Operation {
  return {
    name: `crash n${number}`,
    planned: false,
    run: async (cluster) => {
      const host = cluster.lab.host(number);
      await cluster.outage("host dies", host, async () => {
        await host.crash();
        await nodeIs(cluster, `n${number}`, "Down");
        await cluster.settled();
        await host.restart();
      });
      await nodeIs(cluster, `n${number}`, "Ready");
      await cluster.settled();
    },
  };
}

/** An endless sequence of rounds from the seed, each with every kind of operation. */
export function* drawnOperations(random: Random): Generator<Operation> {
  const order = (): Order => pick(random, ["stop-first", "start-first"]);
  const service = (): ServiceName => pick(random, SERVICES);
  const published = (): PublishedName => pick(random, PUBLISHED);
  const replicated = (): ServiceName => pick(random, [...PUBLISHED, "inner"]);
  const number = () => 1 + randomBelow(random, 3);
  const draws: readonly (() => Operation)[] = [
    () => force(service(), order()),
    () => changeEnv(service(), randomBelow(random, 1_000), order()),
    () => changeImage(order()),
    () => rollbackEarly(order()),
    () => failUpdate(service(), order()),
    () => failUpdateInDrain("web", number(), order()),
    () => changeTwice(service(), order()),
    () => scaleDuringUpdate(replicated(), 8, order()),
    () => scale(replicated(), pick(random, [1, 2]), 12, 2 + randomBelow(random, 4)),
    () => drainNode(number()),
    () => drainNode(...others(number())),
    () => drainBriefly(number()),
    () => drainOnlyTask(published()),
    () => missImage(published()),
    () => reserveTooMuch(published()),
    () => replaceOnlyTask(pick(random, ["web", "echo"])),
    () => updatePaused(service(), number(), order()),
    () => moveLabel(published(), number()),
    () => limitPerNode(published(), order()),
    () => changeResources(service(), 64 + 4 * randomBelow(random, 16), order()),
    () => changeTarget(order()),
    () => rollbackTarget(order()),
    () => changeImageAndPorts(order()),
    () => changeNetworks(published(), order()),
    () => changeEndpointMode(),
    () => changePublishMode(),
    () => together(changeEnv(service(), randomBelow(random, 1_000), order()), drainNode(number())),
    () => restartDuringUpdate(service(), number(), order()),
    () => together(scale(replicated(), 6, 3), drainBriefly(number())),
    () => restartDaemon(number()),
    () => upgradeDaemon(number()),
    () => killDaemon(number()),
    () => rotateRoot(),
    () => killTask(service()),
    () => handleTask(service(), pick(random, ["stop", "restart", "rm -f"])),
    () => restartEngine(2 + randomBelow(random, 2)),
    () => restartEngineLive(2 + randomBelow(random, 2)),
    () => crashHost(2 + randomBelow(random, 2)),
  ];
  for (;;) {
    const round = draws.map((draw) => ({ draw, place: random.next() }));
    for (const { draw } of round.sort((a, b) => a.place - b.place)) yield draw();
  }
}

function planned(name: string, act: (cluster: SoakCluster) => Promise<unknown>): Operation {
  return {
    name,
    planned: true,
    run: async (cluster) => {
      await act(cluster);
      await cluster.settled();
    },
  };
}

/** A service also looks settled in the moment before its update begins. */
async function rolledBack(cluster: SoakCluster, service: ServiceName): Promise<void> {
  const isOver = async () => (await cluster.updateState(service)) === "rollback_completed";
  await until(isOver, { what: `${service} to be rolled back` });
}

function orderFlags(order: Order): readonly string[] {
  return order === "start-first" ? START_FIRST : STOP_FIRST;
}

/** The numbers of the other two hosts. */
function others(number: number): readonly number[] {
  return [1, 2, 3].filter((other) => other !== number);
}

async function setAvailability(
  cluster: SoakCluster,
  to: "active" | "pause" | "drain",
  nodes: readonly string[],
): Promise<void> {
  const update = ["node", "update", "--availability", to];
  await Promise.all(nodes.map((node) => cluster.docker(...update, node)));
}

async function someTask(cluster: SoakCluster, service: ServiceName) {
  for (const host of cluster.lab.hosts) {
    const ids = await host.engineOk([
      "ps",
      "-q",
      "--filter",
      `label=com.docker.swarm.service.name=${service}`,
    ]);
    const [container] = ids.split("\n").filter(Boolean);
    if (container !== undefined) return { host, container };
  }
  throw new Error(`no task of ${service} runs`);
}

async function nodeIs(cluster: SoakCluster, name: string, status: string): Promise<void> {
  const look = async () => {
    const output = await cluster.docker("node", "ls", "--format", "{{.Hostname}} {{.Status}}");
    return output.split("\n").includes(`${name} ${status}`);
  };
  await until(look, { what: `${name} to be ${status}`, timeoutMs: 60_000, intervalMs: 100 });
}

function pick<T>(random: Random, from: readonly T[]): T {
  return from[randomBelow(random, from.length)] as T;
}
