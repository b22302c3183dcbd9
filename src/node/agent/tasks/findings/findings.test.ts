/** An agent's findings about its tasks, and the times of their reports. */

import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, it } from "node:test";
import { encode } from "dns-packet";
import * as fc from "fast-check";
import { SystemError, UnavailableError } from "../../../../base/errors.ts";
import { SILENT_WAIT_MS, type Task } from "../../../../shared/cluster/objects.ts";
import { HOST_CHECK_MS } from "../../host/host-watch.ts";
import { FakeNode } from "../../testing/fake-node.ts";
import { makeMesh, makeTask } from "../../testing/fakes.ts";
import { decodeSockets } from "../task-sockets.ts";
import { SERVING_MS_MAX } from "../traffic-watch.ts";
import { samplesIn } from "./attempts.ts";
import { CHANGES_MAX, CONFIRM_MS, EXIT_MS_MAX, STEADY_READ_MS } from "./listener-watch.ts";
import { FIRST_LOOK_MS } from "./output-watch.ts";
import { CLOSE_LOOK_MS } from "./problem-watch.ts";
import { QUIET_MS } from "./task-problems.ts";

let directory: string;
let node: FakeNode;
beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), "weft-findings-"));
  node = await new FakeNode(directory).start();
  node.agent.onMesh(makeMesh(1));
});
afterEach(async () => {
  await node.agent.stop();
  rmSync(directory, { recursive: true });
});

const statusNow = () => node.reporter.statuses.at(-1)?.status;
const findingsNow = () => statusNow()?.findings;
const tcp = (port: number) => ({ protocol: "tcp", first: port, last: port }) as const;

/** Unlike `node.settle`, this does not wait until the agent has written its files. */
async function pass(...steps: readonly number[]): Promise<void> {
  for (const ms of steps) {
    node.clock.advance(ms);
    for (let turn = 0; turn < 5; turn += 1) await new Promise(setImmediate);
  }
}

function listenOn(...ports: readonly number[]): void {
  const address = Buffer.alloc(4);
  node.sockets = decodeSockets(
    {},
    ports.map((port) => ({ address, port, isIPv6Only: false, waiting: 0 })),
  );
}

function publishing(...targets: readonly number[]): Task {
  const ports = targets.map((targetPort) => {
    return {
      protocol: "tcp",
      targetPort,
      publishedPort: targetPort,
      publishMode: "ingress",
    } as const;
  });
  return makeTask("t1", { endpoint: { spec: { mode: "vip", ports }, ports, virtualIPs: [] } });
}

describe("a task's target ports", () => {
  it("cost no report of their own while it listens on them", async () => {
    listenOn(80);
    await node.assign(publishing(80));
    await pass(STEADY_READ_MS, STEADY_READ_MS, CONFIRM_MS);
    const states = ["accepted", "preparing", "ready", "starting", "running"];
    assert.deepEqual(node.reporter.statesOf("t1"), states);
    const listening = { served: [tcp(80)], unserved: [], instead: [], afterMs: 0 };
    assert.deepEqual(findingsNow(), { listening });
  });

  it("are unserved until a slow program listens, and the state keeps its time", async () => {
    listenOn(9);
    await node.assign(publishing(80));
    await pass(SERVING_MS_MAX);
    const before = statusNow();
    const instead = [{ protocol: "tcp", port: 9 }];
    const elsewhere = { served: [], unserved: [tcp(80)], instead, afterMs: SERVING_MS_MAX };
    assert.deepEqual(findingsNow()?.listening, elsewhere);
    listenOn(9, 80);
    await pass(35_000);
    const listening = { served: [tcp(80)], unserved: [], instead: [], afterMs: 40_000 };
    assert.deepEqual(statusNow(), { ...before, findings: { listening } });
  });

  it("are checked when its health check has passed", async () => {
    listenOn(9);
    node.programs.set("t1", { health: "starting" });
    await node.assign(publishing(80));
    node.engine.setHealth("t1", "healthy");
    await node.settle();
    assert.equal(statusNow()?.state, "running");
    assert.deepEqual(findingsNow()?.listening?.unserved, [tcp(80)]);
  });

  it("become unserved when it stops listening for more than a moment", async () => {
    listenOn(80);
    await node.assign(publishing(80));
    listenOn();
    await pass(STEADY_READ_MS);
    listenOn(80);
    await pass(CONFIRM_MS);
    assert.deepEqual(findingsNow()?.listening?.unserved, []);
    listenOn();
    await pass(STEADY_READ_MS, CONFIRM_MS);
    assert.deepEqual(findingsNow()?.listening?.unserved, [tcp(80)]);
  });

  it("cost few reports if it opens and closes one all the time", async () => {
    listenOn(80);
    await node.assign(publishing(80));
    const before = node.reporter.statuses.length;
    for (let times = 0; times < CHANGES_MAX + 4; times += 1) {
      listenOn(...(times % 2 === 0 ? [] : [80]));
      await pass(STEADY_READ_MS, CONFIRM_MS);
    }
    assert.equal(node.reporter.statuses.length - before, CHANGES_MAX);
  });

  it("follow the service's published ports", async () => {
    listenOn(80);
    await node.assign(publishing(80));
    await node.assign(publishing(81));
    assert.deepEqual(findingsNow()?.listening?.unserved, [tcp(81)]);
    await node.assign(publishing());
    assert.equal(findingsNow(), undefined);
  });

  for (const restart of ["never", "before", "after"]) {
    it(`keep the time of the start when a wrong one is corrected (daemon's restart: ${restart})`, async () => {
      listenOn(80);
      await node.assign(publishing(81));
      await pass(SERVING_MS_MAX, STEADY_READ_MS);
      if (restart === "before") await node.restart();
      await node.assign(publishing(80));
      if (restart === "after") await node.restart();
      const listening = { served: [tcp(80)], unserved: [], instead: [], afterMs: SERVING_MS_MAX };
      assert.deepEqual(findingsNow(), { listening });
    });
  }

  it("are checked again by the next daemon, which keeps the time of the start", async () => {
    listenOn(80, 81);
    await node.assign(publishing(80, 81));
    listenOn(80);
    await node.restart();
    const listening = { served: [tcp(80)], unserved: [tcp(81)], instead: [], afterMs: 0 };
    assert.deepEqual(findingsNow(), { listening });
  });

  it("are not checked once it is gone", async () => {
    listenOn(80);
    await node.assign(publishing(80));
    await node.assign();
    const reads = node.socketReads;
    await pass(STEADY_READ_MS, STEADY_READ_MS);
    assert.equal(node.socketReads, reads);
  });
});

describe("an update's task whose sockets cannot be read", () => {
  const orchestration = { awaitedPorts: { ports: [tcp(80)], afterMs: 0 } };
  beforeEach(async () => {
    node.sockets = undefined;
    await node.assign({ ...publishing(80), orchestration });
    await pass(SERVING_MS_MAX);
  });

  it("never counts as running if it has crashed, although the Engine reports that late", async () => {
    node.engine.exit("t1", 1);
    await node.wait();
    const states = node.reporter.statuses.map(({ status }) => status.state);
    assert.deepEqual([states.includes("running"), states.at(-1)], [false, "failed"]);
  });

  it("counts as running if no exit follows", async () => {
    await pass(EXIT_MS_MAX);
    assert.equal(statusNow()?.state, "running");
  });
});

describe("a task that lacks a port for which an update waits", () => {
  const awaitedPorts = { ports: [tcp(80)], afterMs: 0 };
  const task = { ...publishing(80, 81), orchestration: { awaitedPorts } };
  beforeEach(async () => {
    listenOn(81);
    await node.assign(task);
    await pass(SERVING_MS_MAX, 60_000);
    assert.equal(statusNow()?.state, "starting");
    assert.deepEqual(findingsNow()?.listening?.unserved, [tcp(80)]);
  });

  it("runs when it listens on that port", async () => {
    listenOn(80, 81);
    await pass(STEADY_READ_MS);
    assert.equal(statusNow()?.state, "running");
    assert.deepEqual(findingsNow()?.listening?.unserved, []);
  });

  it("runs when it listens on that port in place of another", async () => {
    listenOn(80);
    await pass(STEADY_READ_MS, CONFIRM_MS);
    assert.equal(statusNow()?.state, "running");
  });

  it("runs when it listens on one of two awaited ports", async () => {
    const both = { ...awaitedPorts, ports: [tcp(80), tcp(81)] };
    await node.assign({ ...task, orchestration: { awaitedPorts: both } });
    assert.equal(statusNow()?.state, "running");
  });

  it("runs when the manager allows it", async () => {
    await node.assign({
      ...task,
      orchestration: { awaitedPorts: { ...awaitedPorts, mayRun: true } },
    });
    assert.equal(statusNow()?.state, "running");
  });

  it("runs when the port is not published any more", async () => {
    await node.assign({ ...task, ...publishing(81) });
    assert.equal(statusNow()?.state, "running");
  });

  it("stays starting across a restart of the daemon", async () => {
    await node.restart();
    await pass(SERVING_MS_MAX, 60_000);
    assert.equal(statusNow()?.state, "starting");
  });
});

describe("a kill for lack of memory", () => {
  const { spec } = makeTask("t1");
  const limited = makeTask("t1", {
    spec: { ...spec, resources: { limits: { memoryBytes: 9e6 } } },
  });

  it("of a child is reported while the task runs, and stays when it fails", async () => {
    await node.assign(limited);
    node.engine.reportOutOfMemory("t1");
    await node.settle();
    assert.deepEqual([statusNow()?.state, findingsNow()], ["running", { outOfMemory: true }]);
    node.engine.exit("t1", 1);
    await node.settle();
    assert.deepEqual([statusNow()?.state, findingsNow()], ["failed", { outOfMemory: true }]);
  });

  it("of a child is found without an event at the task's start", async () => {
    node.hadMemoryKill = true;
    await node.assign(limited);
    assert.deepEqual([statusNow()?.state, findingsNow()], ["running", { outOfMemory: true }]);
  });

  it("of a child is found after a restart of the daemon", async () => {
    await node.assign(limited);
    assert.equal(findingsNow(), undefined);
    node.hadMemoryKill = true;
    await node.restart();
    await node.assign(limited);
    assert.deepEqual([statusNow()?.state, findingsNow()], ["running", { outOfMemory: true }]);
  });

  const ends = [
    ["is found without the Engine's event", { kills: 1, code: 137, signal: false }, true],
    ["is no other SIGKILL", { kills: 0, code: 137, signal: false }, undefined],
    ["is not `docker kill`", { kills: 1, code: 137, signal: true }, undefined],
    ["elsewhere does not explain an exit", { kills: 1, code: 1, signal: false }, undefined],
  ] as const;
  for (const [name, { kills, code, signal }, outOfMemory] of ends) {
    it(name, async () => {
      node.memoryKills = 7;
      await node.assign(limited);
      node.memoryKills += kills;
      if (signal) node.engine.signal("t1", "9");
      node.engine.exit("t1", code);
      await node.settle();
      assert.deepEqual([statusNow()?.state, findingsNow()?.outOfMemory], ["failed", outOfMemory]);
    });
  }
});

describe("a task's output", () => {
  const file = {
    name: "pw",
    uid: String(process.getuid?.()),
    gid: String(process.getgid?.()),
    mode: 0o400,
  };
  const secrets = [{ secretID: "s1", secretName: "pw", file }];
  const spec = { containerSpec: { image: "nginx", secrets }, forceUpdate: 0 };
  const withSecret = makeTask("t1", { spec } as unknown as Partial<Task>);

  /** Secrets are read from files. */
  async function until(isDone: () => unknown): Promise<void> {
    for (let times = 0; times < 1_000 && !isDone(); times += 1) await node.settle();
  }

  it("is reported after its failure, without its secrets", async () => {
    node.secrets.set("s1", Buffer.from("hunter2\n"));
    const output = [{ stream: "stderr", text: "login with hunter2 failed\n" }] as const;
    node.programs.set("t1", { exitCode: 1, output });
    await node.assign(withSecret);
    await until(findingsNow);
    assert.deepEqual(findingsNow(), { logLines: ["login with *** failed"] });
    assert.equal(statusNow()?.err, "task: non-zero exit (1)");
  });

  it("is not reported if its secrets are gone, as after a reboot", async () => {
    node.secrets.set("s1", Buffer.from("hunter2"));
    node.programs.set("t1", { output: [{ stream: "stdout", text: "hunter2\n" }] });
    await node.assign(withSecret);
    rmSync(join(directory, "secrets", "t1"), { recursive: true });
    node.engine.exit("t1", 255);
    await node.wait();
    assert.deepEqual([statusNow()?.state, findingsNow()], ["failed", undefined]);
  });

  for (const [name, next] of [
    ["hangs", () => new Promise<never>(() => {})],
    ["cannot be read", () => Promise.reject(new SystemError("does not support reading"))],
  ] as const) {
    it(`does not delay its failure if the logging driver ${name}`, async () => {
      node.engine.logs = () => ({ [Symbol.asyncIterator]: () => ({ next }) });
      node.programs.set("t1", { exitCode: 1 });
      await node.assign(makeTask("t1"));
      assert.deepEqual([statusNow()?.state, findingsNow()], ["failed", undefined]);
    });
  }

  it("of the check that made it unhealthy stays when it has failed", async () => {
    node.secrets.set("s1", Buffer.from("hunter2"));
    node.programs.set("t1", { health: "starting" });
    await node.assign(withSecret);
    node.engine.failCheck("t1", { exitCode: 1, output: "hunter2\nis wrong\n" });
    node.engine.setHealth("t1", "unhealthy");
    await until(() => statusNow()?.state === "failed" && findingsNow());
    assert.deepEqual(findingsNow(), { failedCheck: { exitCode: 1, output: "*** is wrong" } });
  });

  it("of a check that keeps failing during its start is reported until one passes", async () => {
    const failedCheck = { exitCode: 7, output: "refused" };
    node.programs.set("t1", { health: "starting" });
    await node.assign(makeTask("t1"));
    node.engine.failCheck("t1", failedCheck);
    await pass(FIRST_LOOK_MS);
    assert.deepEqual([statusNow()?.state, findingsNow()], ["starting", { failedCheck }]);
    node.engine.setHealth("t1", "healthy");
    await node.settle();
    assert.deepEqual([statusNow()?.state, findingsNow()], ["running", undefined]);
  });
});

it("a task that waits for a port loses its failed check when one passes", async () => {
  listenOn();
  node.programs.set("t1", { health: "starting" });
  const awaitedPorts = { ports: [tcp(80)], afterMs: 0 };
  await node.assign({ ...publishing(80), orchestration: { awaitedPorts } });
  node.engine.failCheck("t1", { exitCode: 1, output: "" });
  await pass(FIRST_LOOK_MS);
  assert.deepEqual(Object.keys(findingsNow() ?? {}), ["failedCheck"]);
  node.engine.setHealth("t1", "healthy");
  await node.settle();
  assert.deepEqual(
    [statusNow()?.state, Object.keys(findingsNow() ?? {})],
    ["starting", ["listening"]],
  );
});

it("a task without its image is rejected with the kind of what is missing", async () => {
  await node.assign(makeTask("t1", { spec: { containerSpec: { image: "gone" }, forceUpdate: 0 } }));
  assert.deepEqual([statusNow()?.state, findingsNow()], ["rejected", { missing: "image" }]);
});

describe("a task's questions", () => {
  const headers = Buffer.alloc(28).fill(0x45, 0, 1);
  const question = (name: string) =>
    Buffer.concat([headers, encode({ type: "query", questions: [{ type: "A", name }] })]);
  const answer = (name: string) => {
    const answers = [{ type: "A", name, data: "192.0.2.1" } as const];
    return Buffer.concat([headers, encode({ type: "response", questions: answers, answers })]);
  };
  let [possibleFailures, packets, open] = [0, 0, 0];
  const queue: Buffer[] = [];

  beforeEach(async () => {
    possibleFailures = packets = open = 0;
    node.probes.networkCounts = () => ({ possibleFailures, packets });
    node.probes.openAttempts = () => {
      open += 1;
      return { read: () => queue.splice(0), close: () => void (open -= 1) };
    };
    await node.assign(makeTask("t1"));
  });

  async function send(looks: number, ...sent: readonly Buffer[]): Promise<void> {
    for (let look = 0; look < looks; look += 1) {
      possibleFailures += sent.length;
      if (open > 0) queue.push(...sent);
      await pass(CLOSE_LOOK_MS);
    }
  }

  it("are reported once while they fail, until one is answered", async () => {
    const { length } = node.reporter.statuses;
    await send(10, question("DB"));
    assert.deepEqual(
      [findingsNow(), node.reporter.statuses.length],
      [{ unresolved: ["db"] }, length + 1],
    );
    await send(1, question("db"), answer("db"));
    assert.equal(findingsNow(), undefined);
  });

  it("cost no report if they come early, are public, or succeed in a search domain", async () => {
    const { length } = node.reporter.statuses;
    await send(3, question("early"));
    await send(10, question("www.example.test"), question("nas"), answer("nas.example.test"));
    assert.deepEqual([node.reporter.statuses.length, open], [length, 1]);
  });

  it("are not read while the task is quiet or busy, and after its end", async () => {
    const sockets: number[] = [];
    const steps = [
      () => pass(QUIET_MS, QUIET_MS),
      () => (packets += 1e6),
      () => node.engine.exit("t1", 1),
    ];
    for (const step of steps) {
      await send(7, question("db"));
      sockets.push(open);
      await Promise.resolve(step());
      await send(1);
      sockets.push(open);
    }
    assert.deepEqual(sockets, [1, 0, 1, 0, 1, 0]);
  });

  it("may be any bytes", async () => {
    const changes = fc.array(fc.tuple(fc.nat(60), fc.nat(255)));
    await fc.assert(
      fc.property(changes, fc.nat(70), (bytes, length) => {
        const packet = answer("db");
        for (const [at, value] of bytes) packet[at] = value;
        return samplesIn(packet.subarray(0, length), makeTask("t1")).length <= 2;
      }),
    );
  });
});

it("a start that waits names its step and its error, until it continues", async () => {
  const pull = Promise.withResolvers<void>();
  node.held = pull.promise;
  const create = node.engine.create.bind(node.engine);
  node.engine.create = () => Promise.reject(new UnavailableError("busy"));
  await node.assign(makeTask("t1"));
  await pass(SILENT_WAIT_MS);
  assert.deepEqual(findingsNow(), { waiting: { step: "image" } });
  node.held = undefined;
  pull.resolve();
  await node.wait();
  assert.deepEqual(findingsNow(), { waiting: { step: "container", error: "busy" } });
  node.engine.create = create;
  await node.wait();
  assert.deepEqual([statusNow()?.state, findingsNow()], ["running", undefined]);
});

it("the node's description changes only when its disk passes a limit", async () => {
  const describedWith = async (freeBytes: number) => {
    node.engine.space = { path: "/data", totalBytes: 40e9, freeBytes };
    await pass(HOST_CHECK_MS);
    return await node.agent.description();
  };
  const low = await describedWith(9e8);
  assert.deepEqual(low.hostProblems, [{ kind: "disk", path: "/data", isFull: false }]);
  assert.equal(await describedWith(8e8), low);
  assert.partialDeepStrictEqual((await describedWith(0)).hostProblems, [{ isFull: true }]);
  assert.equal((await describedWith(9e9)).hostProblems, undefined);
});

it("a kernel without SCTP is a problem only while a task needs it", async () => {
  node.probes.hasSCTP = () => false;
  await pass(HOST_CHECK_MS);
  assert.equal((await node.agent.description()).hostProblems, undefined);
  const ports = [
    { protocol: "sctp", targetPort: 9, publishedPort: 9, publishMode: "ingress" },
  ] as const;
  await node.assign(
    makeTask("t1", { endpoint: { spec: { mode: "vip", ports }, ports, virtualIPs: [] } }),
  );
  await pass(HOST_CHECK_MS);
  assert.deepEqual((await node.agent.description()).hostProblems, [{ kind: "sctp" }]);
});

it("an Engine without rules has a problem only if it has had some", async () => {
  const found = [];
  for (const engineRules of ["none", "present", "none", "present"] as const) {
    node.probes.forwarding = () => ({ drops: false, engineRules });
    await pass(HOST_CHECK_MS);
    found.push((await node.agent.description()).hostProblems);
  }
  assert.deepEqual(found, [undefined, undefined, [{ kind: "engine-rules" }], undefined]);
});
