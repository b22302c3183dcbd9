import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Clock } from "../../base/clock.ts";
import { defined } from "../../base/data/defined.ts";
import type { VolumeID } from "../../base/ids.ts";
import { FakeClock } from "../../base/testing/fake-clock.ts";
import { withNetworkProblems } from "../../shared/cluster/nodes/network-problems.ts";
import type { Listening, Node, Service, Task, TaskFindings } from "../../shared/cluster/objects.ts";
import { STATUS_MESSAGES } from "../../shared/cluster/stored-texts.ts";
import {
  makeNode,
  makePort,
  makeService,
  makeTask,
  makeVolume,
  type ServiceInit,
  type TaskInit,
} from "../../shared/cluster/testing/factories.ts";
import { Replica } from "../store/replica.ts";
import { createMemoryStore } from "../store/testing/memory-store.ts";
import { adviceOf } from "./cause.ts";
import { deployStateOf } from "./deploy-state.ts";
import { diagnoser } from "./diagnosis.ts";
import { nodeCauses } from "./nodes/node-causes.ts";
import { taskErrors } from "./task-errors.ts";

const GIB = 1024 ** 3;
const NODES = ["n1", "n2"].map((id) => makeNode({ id, hostname: id }));

function web(init: ServiceInit = {}): Service {
  const { ports } = init;
  const endpoint = ports && ({ spec: { mode: "vip", ports }, ports, virtualIPs: [] } as const);
  return makeService({ id: "s1", name: "web", ...defined({ endpoint }), ...init });
}

/** Stores the tasks in the order of their age, and examines the service `afterMs` after they were due. */
async function examine(
  service: Service,
  inits: readonly TaskInit[],
  {
    nodes = NODES,
    afterMs = 0,
    clock,
  }: { nodes?: readonly Node[]; afterMs?: number; clock?: Clock } = {},
) {
  const store = createMemoryStore(defined({ clock }));
  const { endpoint, spec } = service;
  await store.update((tx) => {
    for (const node of nodes) tx.put("node", node);
    tx.put("volume", makeVolume({ id: "v1", problem: "cannot be published: no answer" }));
    tx.put("service", service);
    for (const [at, init] of inits.entries()) {
      const defaults = { id: `t${at}`, serviceID: "s1", madeAt: at, spec: spec.taskTemplate };
      const place = init.state === "pending" || init.state === "new" ? {} : { nodeID: "n1" };
      const task = makeTask({ ...defaults, ...place, ...defined({ endpoint }), ...init });
      const { slot: _slot, ...global } = task;
      tx.put("task", spec.mode.global === undefined ? task : global);
    }
  });
  const snapshot = store.view();
  const nowMs = Date.parse((snapshot.get("service", "s1") as Service).createdAt) + afterMs;
  const diagnosis = diagnoser(snapshot, nowMs)(service);
  const errorOf = taskErrors(snapshot, nowMs);
  return {
    ...diagnosis,
    deploy: deployStateOf(snapshot, service, diagnosis, nowMs),
    problems: diagnosis.causes.map(({ problem }) => problem),
    fix: diagnosis.causes.map(adviceOf)[0] ?? "",
    errorOf: (id: string) => errorOf(snapshot.get("task", id) as Task),
  };
}

function exited(exitCode: number, findings: TaskFindings = {}): TaskInit {
  const err = `task: non-zero exit (${exitCode})`;
  const status = { err, containerStatus: { exitCode }, findings };
  return { state: "failed", desiredState: "shutdown", status };
}

function successor(inRow: number, init: TaskInit = {}): TaskInit {
  const failures = { inRow, lastLifeMs: 40_000 };
  return { orchestration: { origin: "restart", restartCount: inRow, failures }, ...init };
}

describe("a service without a problem", () => {
  const never = { restartPolicy: { condition: "none" } } as const;
  const hourly = { restartPolicy: { delay: 3600e9 } };
  const done = { state: "complete", desiredState: "shutdown" } as const;
  const resting = {
    state: "ready",
    desiredState: "ready",
    orchestration: { restartCount: 1 },
  } as const;
  const cases: readonly (readonly [string, Service, readonly TaskInit[]])[] = [
    ["healthy: 1 of 1 task running", web(), [{}]],
    ["starting: 1 of 2 tasks running", web({ replicas: 2 }), [{}, { slot: 2, state: "preparing" }]],
    ["starting: 0 of 0 tasks running", web({ global: true }), []],
    ["stopped: it is scaled to 0 replicas", web({ replicas: 0 }), []],
    [
      "held: the label weft.hold=true lets no task start",
      web({ spec: { labels: { "weft.hold": "true" } } }),
      [],
    ],
    [
      "updating: 1 of 1 task running",
      web({ updateStatus: { state: "updating", message: "" } }),
      [{}, {}],
    ],
    ["complete: 0 of 1 task running, 1 completed", web({ task: never }), [done]],
    [
      "healthy: 0 of 1 task running, 1 waiting for the restart delay",
      web({ task: hourly }),
      [done, resting],
    ],
  ];
  for (const [expected, service, tasks] of cases) {
    it(`is ${expected}`, async () => {
      const { condition, summary, causes } = await examine(service, tasks);
      assert.deepEqual([`${condition}: ${summary}`, causes], [expected, []]);
    });
  }
});

describe("tasks that end", () => {
  it("are a crash loop while their successor is briefly up, until it has run for a while", async () => {
    const tasks = [exited(1, { logLines: ["no password"] }), successor(7)];
    const looping = await examine(web(), tasks, { afterMs: 79_000 });
    assert.equal(looping.condition, "failing");
    assert.deepEqual(looping.problems, ["the program exits with status 1, 7 times in a row"]);
    assert.deepEqual(looping.causes[0]?.output, { of: "log of web.1", lines: ["no password"] });
    assert.equal(looping.errorOf("t0"), "task: non-zero exit (1)");
    assert.equal(looping.errorOf("t1"), looping.problems[0]);
    const recovered = await examine(web(), tasks, { afterMs: 81_000 });
    assert.deepEqual([recovered.condition, recovered.restarts], ["healthy", 7]);
  });

  it("are only a warning after one failure, and their successor has no error", async () => {
    const { condition, problems, errorOf } = await examine(web(), [exited(139), successor(1)]);
    assert.deepEqual(
      [condition, ...problems],
      ["warning", "the program exits with status 139 (SIGSEGV)"],
    );
    assert.equal(errorOf("t1"), undefined);
  });

  it("do not give the error of an undone version to the task that serves", async () => {
    const rejected: TaskInit = {
      state: "rejected",
      desiredState: "shutdown",
      status: { err: "a conflict" },
      specVersion: { index: 7 },
      spec: { ...web().spec.taskTemplate, containerSpec: { image: "undone" } },
    };
    for (const tasks of [
      [exited(1), successor(1, { id: "serving" }), rejected],
      [exited(1), rejected, successor(1, { id: "serving" })],
    ]) {
      const { condition, problems, errorOf } = await examine(web(), tasks);
      assert.deepEqual(
        [condition, problems, errorOf("serving")],
        ["warning", ["the program exits with status 1"], undefined],
      );
    }
  });

  it("are a crash loop even without a task history", async () => {
    const { problems, fix } = await examine(web(), [successor(3)]);
    assert.deepEqual(problems, ["the task fails, 3 times in a row"]);
    assert.match(fix, /--task-history-limit/);
  });

  it("are one cause if they fail alike", async () => {
    const slot = (at: number, code: number) => [
      { ...exited(code), slot: at },
      successor(at + 1, { slot: at }),
    ];
    const { causes } = await examine(web({ replicas: 3 }), [
      ...slot(1, 1),
      ...slot(2, 1),
      ...slot(3, 2),
    ]);
    assert.deepEqual(
      causes.map(({ problem, taskIDs }) => `${problem}: ${taskIDs.join()}`),
      [
        "the program exits with status 1, 3 times in a row: t0,t1,t2,t3",
        "the program exits with status 2, 4 times in a row: t4,t5",
      ],
    );
  });

  it("name the memory limit and the health check after Docker's text, also later", async () => {
    const service = web({ task: { resources: { limits: { memoryBytes: 1.5 * GIB } } } });
    const check = { failedCheck: { exitCode: 7, output: "connection refused" } };
    const tasks = [exited(137, { outOfMemory: true }), exited(0, check), successor(2)];
    const { errorOf, problems } = await examine(service, tasks);
    assert.equal(
      errorOf("t0"),
      "task: non-zero exit (137) — the task was killed at its memory limit of 1.5 GiB",
    );
    assert.match(
      errorOf("t1") ?? "",
      /\(0\) — its health check fails with status 7: connection refused$/,
    );
    assert.deepEqual(problems, ["its health check fails with status 7, 2 times in a row"]);
  });

  it("are failing at once if they cannot start, and the fix names what is missing", async () => {
    const status = { err: "No such image: ngnix", findings: { missing: "image" } } as const;
    const tasks = [{}, { slot: 2, state: "rejected", status } as const];
    const { condition, problems, fix } = await examine(web({ replicas: 2 }), tasks);
    assert.deepEqual([condition, ...problems], ["failing", `the task cannot start: ${status.err}`]);
    assert.match(fix, /^Check the image's name.*docker login/);
  });

  it("name the builder's disk if that prevents the copy of their image", async () => {
    const err =
      "No such image: app (its copy from another node failed: the disk of /images has less than 512 MiB free)";
    const status = { err, findings: { missing: "image" } } as const;
    const { fix } = await examine(web({ replicas: 1 }), [{ state: "rejected", status }]);
    assert.match(fix, /^Make room on the disk of \/images/);
  });

  it("end a deploy's wait after three starts, if the image or its program is known to be missing", async () => {
    const refused = "No such image: ngnix (manifest unknown)";
    for (const [err, missing, inRow, state] of [
      [refused, "image", 2, "failed"],
      [refused, "image", 1, "pending"],
      ["No such image: nginx (dial tcp: connection refused)", "image", 9, "pending"],
      ["executable file not found in $PATH", "command", 2, "failed"],
      ["bind source path does not exist: /srv", "mount", 9, "pending"],
    ] as const) {
      const status = { err, findings: { missing } };
      const task = successor(inRow, { state: "rejected", status });
      assert.equal((await examine(web(), [task])).deploy, state, `${err} ${inRow}`);
    }
  });

  it("name the node's load before the image, if the pull has timed out", async () => {
    for (const reason of ["net/http: TLS handshake timeout", "the download makes no progress"]) {
      const status = {
        err: `No such image: nginx (${reason})`,
        findings: { missing: "image" },
      } as const;
      const { fix } = await examine(web(), [{ state: "rejected", status }]);
      assert.match(fix, /load, disk and network first.*image's name/);
    }
  });

  it("name the restart policy that gave up", async () => {
    const service = web({ task: { restartPolicy: { maxAttempts: 1 } } });
    const orchestration = {
      restarts: ["2026-01-01T00:00:00Z"],
      failures: { inRow: 1, lastLifeMs: 0 },
    };
    const { problems, fix } = await examine(service, [{ ...exited(3), orchestration }], {
      afterMs: 1e9,
    });
    assert.match(
      problems.join(),
      /2 times in a row, and is not restarted \(--restart-max-attempts 1\)$/,
    );
    assert.match(fix, /docker service update --force web/);
  });

  it("are a problem with status 0 if they served a port and are not restarted", async () => {
    const task = { restartPolicy: { condition: "on-failure" } } as const;
    const done = [{ state: "complete", desiredState: "shutdown" } as const];
    assert.equal((await examine(web({ task }), done)).condition, "complete");
    assert.partialDeepStrictEqual(await examine(web({ task, ports: [makePort()] }), done), {
      condition: "failing",
      problems: [
        "the program exits with status 0, and is not restarted (--restart-condition on-failure)",
      ],
    });
  });

  it("make a job fail, in its present iteration only", async () => {
    const job = (jobIteration: number) =>
      web({
        task: { restartPolicy: { condition: "none" } },
        spec: { mode: { replicatedJob: { totalCompletions: 1, maxConcurrent: 1 } } },
        jobStatus: { jobIteration, lastExecution: "" },
      });
    const tasks: TaskInit[] = [
      { ...exited(1), jobIteration: 1 },
      { state: "complete", jobIteration: 2 },
    ];
    assert.partialDeepStrictEqual(await examine(job(1), tasks), {
      condition: "failing",
      job: { completed: 0, failed: 1, total: 1 },
    });
    assert.equal((await examine(job(2), tasks)).condition, "complete");
  });

  it("are no problem on a node that a global service has left", async () => {
    const nodes = [NODES[0] as Node, makeNode({ id: "n2", availability: "drain" })];
    const tasks = [{}, { ...exited(1), nodeID: "n2" }];
    assert.equal((await examine(web({ global: true }), tasks, { nodes })).condition, "healthy");
  });
});

it("failing health checks of a starting task count only after a warm-up", async () => {
  const findings = { failedCheck: { exitCode: -1, output: "" } };
  const tasks = [{ state: "starting", status: { findings } } as const];
  assert.equal((await examine(web(), tasks, { afterMs: 14_000 })).condition, "starting");
  const { problems } = await examine(web(), tasks, { afterMs: 16_000 });
  assert.deepEqual(problems, ["its health check times out or cannot start"]);
});

it("an update's wait shows a failing health check at once, and says so if no task serves", async () => {
  const findings = { failedCheck: { exitCode: 7, output: "connection refused" } };
  const starting = { state: "starting", status: { findings } } as const;
  const service = { ...web(), updateStatus: { state: "updating" } } as Service;
  const remarksBeside = async (old: TaskInit) =>
    (await examine(service, [old, starting], { afterMs: 1_000 })).remarks;
  const check = "the task waits, because its health check fails with status 7: connection refused";
  assert.deepEqual(await remarksBeside({ state: "running" }), [check]);
  assert.deepEqual(await remarksBeside({ state: "shutdown", desiredState: "shutdown" }), [
    check,
    "no task serves meanwhile",
  ]);
});

it("a long start period hides a failing health check for four minutes only", async () => {
  const findings = { failedCheck: { exitCode: 1, output: "" } };
  const containerSpec = { image: "web", healthcheck: { startPeriod: 3_600e9 } };
  const service = web({ task: { containerSpec } });
  const tasks = [
    { state: "starting", spec: service.spec.taskTemplate, status: { findings } } as const,
  ];
  const conditionAfter = async (afterMs: number) =>
    (await examine(service, tasks, { afterMs })).condition;
  assert.deepEqual(
    [await conditionAfter(239_000), await conditionAfter(241_000)],
    ["starting", "warning"],
  );
});

it("the time for first health checks begins after the wait for the image", async () => {
  const findings = { failedCheck: { exitCode: 1, output: "" } };
  const clock = new FakeClock();
  const timestamp = new Date(clock.now() + 600_000).toISOString();
  const tasks = [{ state: "starting", status: { findings, timestamp } } as const];
  const conditionAfter = async (afterMs: number) =>
    (await examine(web(), tasks, { afterMs, clock })).condition;
  assert.deepEqual(
    [await conditionAfter(614_000), await conditionAfter(616_000)],
    ["starting", "warning"],
  );
});

it("a health check whose program is missing is not taken for a slow start", async () => {
  const checks = [
    { exitCode: -1, output: 'OCI runtime exec failed: exec: "curl": executable file not found' },
    { exitCode: 127, output: "/bin/sh: 1: curl: not found" },
    { exitCode: 1, output: "/bin/sh: curl: not found" },
    { exitCode: 1, output: "bash: line 1: curl: command not found" },
  ];
  const fixOf = async (failedCheck: { exitCode: number; output: string }) => {
    const tasks = [{ state: "starting", status: { findings: { failedCheck } } } as const];
    return (await examine(web(), tasks, { afterMs: 16_000 })).fix;
  };
  for (const check of checks) assert.match(await fixOf(check), /^Use a program that the image has/);
  assert.match(
    await fixOf({ exitCode: 1, output: "wget: 404 Not Found" }),
    /a path that the program serves/,
  );
});

it("a service that runs no task on purpose has no problem with its ports or labels", async () => {
  const port = { protocol: "tcp", publishedPort: 81 } as const;
  const portProblems = [{ ...port, reason: "address already in use" }];
  const nodes = [{ ...(NODES[0] as Node), portProblems }];
  const conditionOf = async (init: ServiceInit, tasks: readonly TaskInit[], more = {}) => {
    const spec = { labels: { "Weft.Publish.Allow": "10.0.0.1", ...more } };
    const service = web({ ...init, ports: [makePort(port)], spec });
    return (await examine(service, tasks, { nodes })).condition;
  };
  const prepared = { state: "ready", desiredState: "ready" } as const;
  const done = { state: "complete", desiredState: "shutdown" } as const;
  const once = { task: { restartPolicy: { condition: "none" } } } as const;
  assert.equal(await conditionOf({}, [{}]), "failing");
  assert.equal(await conditionOf({ replicas: 0 }, []), "stopped");
  assert.equal(await conditionOf({}, [prepared], { "weft.hold": "prepared" }), "held");
  assert.equal(await conditionOf(once, [done]), "complete");
});

describe("a port without a listener", () => {
  const unserved = [{ protocol: "tcp", first: 8080, last: 8080 }] as const;
  const deaf = (listening: Partial<Listening>) => {
    const findings = { listening: { served: [], unserved, instead: [], ...listening } };
    const service = web({ ports: [makePort({ publishedPort: 81, targetPort: 8080 })] });
    return examine(service, [{ status: { findings } }]);
  };
  const cases = [
    [
      { protocol: "tcp", port: 80 },
      "nothing listens on 8080/tcp; the task listens on 80/tcp",
      "--publish-rm 8080/tcp --publish-add 81:80/tcp web",
    ],
    [
      { protocol: "tcp", port: 81 },
      "nothing listens on 8080/tcp; the task listens on 81/tcp",
      "--publish-add 8080:81/tcp web",
    ],
    [
      { protocol: "udp", port: 8080 },
      "nothing listens on 8080/tcp; the task listens on 8080/udp",
      "--publish-add 81:8080/udp web",
    ],
    [
      { protocol: "tcp", port: 8080, onlyAt: "127.0.0.1" },
      "the task listens only on 127.0.0.1 for 8080/tcp",
      "listen on 0.0.0.0",
    ],
  ] as const;
  for (const [listener, problem, fix] of cases) {
    it(`has the fix '${fix}'`, async () => {
      const found = await deaf({ instead: [listener] });
      assert.deepEqual([found.condition, found.errorOf("t0")], ["failing", problem]);
      assert.deepEqual(found.causes[0]?.ports, ["tcp/81"]);
      assert.ok(found.fix.includes(fix), found.fix);
    });
  }

  it("is a remark with advice beside a served port, unless the program has it at localhost", async () => {
    const served = [{ protocol: "tcp", first: 80, last: 80 }] as const;
    const { condition, advice, errorOf } = await deaf({ served });
    assert.deepEqual([condition, errorOf("t0")], ["healthy", undefined]);
    assert.match(advice.get("nothing listens on 8080/tcp") ?? "", /^That is normal if/);
    const instead = [{ protocol: "tcp", port: 8080, onlyAt: "127.0.0.1" }] as const;
    assert.equal((await deaf({ served, instead })).condition, "warning");
  });

  it("has no advice to change a range that a program opens on demand", async () => {
    const { advice } = await deaf({
      served: [{ protocol: "udp", first: 3478, last: 3478 }],
      unserved: [{ protocol: "udp", first: 49_160, last: 49_170 }],
      instead: [{ protocol: "tcp", port: 5766 }],
    });
    assert.match([...advice.values()].join(), /^That is normal if/);
  });

  it("names the target port if a host name has the published one, and guesses no other", async () => {
    const served = [{ protocol: "tcp", first: 80, last: 80 }] as const;
    const routed = (publishedPort: number, instead: Listening["instead"]) => {
      const ports = [makePort({ publishedPort, targetPort: 80 })];
      const endpoint = {
        spec: { mode: "vip", ports },
        ports,
        virtualIPs: [],
        httpPort: 8080,
      } as const;
      return examine(web({ endpoint }), [
        { status: { findings: { listening: { served, unserved, instead } } } },
      ]);
    };
    const found = await routed(8080, [{ protocol: "tcp", port: 9100 }]);
    assert.equal(found.condition, "failing");
    assert.match(found.fix, /--label-add weft.http.port=80 web/);
    const other = await routed(81, []);
    assert.deepEqual(other.problems, ["nothing listens on 8080/tcp; the task listens on 80/tcp"]);
    assert.doesNotMatch(other.fix, /--label-add/);
  });
});

describe("a task without a node", () => {
  const refused = { state: "pending", status: { err: "no suitable node" } } as const;
  const hostPort = [makePort({ publishMode: "host" })];
  const withPlugins = { engineVersion: "", labels: {}, plugins: [{ type: "Log", name: "local" }] };
  const cases: readonly (readonly [string, ServiceInit])[] = [
    [
      "the constraint node.labels.zone==east is not met",
      { task: { placement: { constraints: ["node.role==worker", "node.labels.zone==east"] } } },
    ],
    [
      "less than 64 GiB of memory is unreserved",
      { task: { resources: { reservations: { memoryBytes: 64 * GIB, nanoCPUs: 1e9 } } } },
    ],
    [
      "less than 4.5 CPUs are unreserved",
      { task: { resources: { reservations: { nanoCPUs: 4.5e9 } } } },
    ],
    [
      "too few of the generic resource gpu are free",
      {
        task: {
          resources: {
            reservations: {
              genericResources: [{ discreteResourceSpec: { kind: "gpu", value: 1 } }],
            },
          },
        },
      },
    ],
    [
      "the image for linux/arm64 does not run",
      { task: { placement: { platforms: [{ os: "linux", architecture: "arm64" }] } } },
    ],
    ["the log driver loki is missing", { task: { logDriver: { name: "loki" } } }],
    ["another task has the host-mode port 8080/tcp", { ports: hostPort }],
    ["--replicas-max-per-node 1 is reached", { task: { placement: { maxReplicas: 1 } } }],
  ];
  for (const [reason, init] of cases) {
    it(`says where ${reason}`, async () => {
      const nodes = [makeNode({ id: "n1", hostname: "n1", description: { engine: withPlugins } })];
      const tasks = [{}, { ...refused, slot: 2 }, { ...refused, slot: 3 }];
      const { problems, errorOf } = await examine(web({ replicas: 3, ...init }), tasks, { nodes });
      assert.deepEqual(problems, [`no node can take the task: ${reason} on n1`]);
      assert.equal(errorOf("t1"), `no suitable node — ${problems[0]}`);
    });
  }

  it("names each node's own obstacle", async () => {
    const nodes = [
      makeNode({ hostname: "n1", state: "down" }),
      makeNode({ hostname: "n2", availability: "drain" }),
    ];
    const { problems } = await examine(web(), [refused], { nodes });
    assert.match(problems.join(), /the state is down on n1/);
    assert.match(problems.join(), /the availability is drain on n2/);
  });

  it("names the nodes that lack its device or forbid its options", async () => {
    const nodes = [
      makeNode({ hostname: "n1", description: { devices: { "/dev/a": false } } }),
      makeNode({ hostname: "n2", description: { forbidsContainerOptions: true } }),
    ];
    const task = { containerSpec: { image: "a", labels: { "weft.container.devices": "/dev/a" } } };
    const { problems } = await examine(web({ task }), [refused], { nodes });
    assert.match(problems.join(), /the device \/dev\/a is missing on n1/);
    assert.match(problems.join(), /container options are forbidden on n2/);
  });

  it("is no problem while its predecessor stops and frees the port", async () => {
    const tasks = [{ desiredState: "shutdown" }, refused] as const;
    const { causes } = await examine(web({ ports: hostPort }), tasks, { nodes: NODES.slice(0, 1) });
    assert.deepEqual(causes, []);
  });

  it("is not even created for a global service, which names the mistyped key", async () => {
    const task = { placement: { constraints: ["node.label.zone==east"] } };
    const { problems, fix } = await examine(web({ global: true, task }), []);
    assert.match(problems.join(), /node\.label\.zone==east is not met on n1, n2$/);
    assert.match(fix, /unknown key node\.label\.zone/);
  });
});

it("a task names the full network or the volume that it waits for, once", async () => {
  const err = "no address is free in network lan";
  const volumes = [{ id: "v1" as VolumeID, source: "data", target: "/data" }];
  const tasks: TaskInit[] = [
    { state: "new", status: { err } },
    { slot: 2, state: "assigned", volumes },
  ];
  const { problems, errorOf } = await examine(web({ replicas: 2 }), tasks);
  assert.deepEqual(problems, [err, "volume data cannot be published: no answer"]);
  assert.equal(errorOf("t0"), err);
});

it("a dead node is a warning for a global service, and a failure if it has the only task", async () => {
  const nodes = [NODES[0] as Node, makeNode({ id: "n2", hostname: "n2", state: "down" })];
  const lost = { nodeID: "n2" };
  const partly = await examine(web({ global: true }), [{}, lost], { nodes });
  assert.deepEqual(
    [partly.condition, ...partly.problems],
    ["warning", "its node does not answer (n2 is down)"],
  );
  assert.equal((await examine(web(), [lost], { nodes })).condition, "failing");
});

it("only a dead node and the services with data there offer its removal", async () => {
  const dead: Node = {
    ...makeNode({ id: "n2", hostname: "n2" }),
    status: { state: "down", addr: "10.0.0.2" },
  };
  const nodes = [NODES[0] as Node, dead];
  const { causes } = await examine(web(), [{ nodeID: "n2" }], { nodes });
  assert.match(causes[0]?.fix ?? "", /^Start n2/);
  assert.doesNotMatch(causes.map(({ fix }) => fix).join(), /node rm/);
  assert.match(
    nodeCauses(Replica.empty(), dead)[0]?.fix ?? "",
    /'docker node rm n2'.*without the data/,
  );
});

it("a lossy link or a broken path is named first, and its node is not called hung or dead", async () => {
  for (const kind of ["loss", "path"] as const) {
    for (const message of [STATUS_MESSAGES.hung, "heartbeat failure"]) {
      const status = { state: "down", addr: "10.0.0.2", message } as const;
      const node = withNetworkProblems({ ...makeNode({ id: "n2", hostname: "n2" }), status }, [
        { kind, text: "a fault" },
      ]);
      const nodes = [NODES[0] as Node, node];
      const { causes } = await examine(web(), [{ nodeID: "n2" }], { nodes });
      assert.equal(causes[0]?.problem, "node n2: a fault");
      assert.equal(nodeCauses(Replica.empty(), node)[0]?.problem, "a fault");
      assert.doesNotMatch(
        JSON.stringify([causes, nodeCauses(Replica.empty(), node)]),
        /hangs|reboot|Start|node rm|remove/,
      );
    }
  }
});

it("a closed tunnel concerns the services that use the tunnel", async () => {
  const networkProblems = [
    "4789/udp is closed between it and n1: no tunnel",
    "its clock is 40 s behind the manager's",
  ];
  const faulty = withNetworkProblems(
    makeNode({ id: "n2", hostname: "n2" }),
    networkProblems.map((text, at) => ({ text, kind: at === 0 ? "tunnel" : "other" })),
  );
  const nodes = [NODES[0] as Node, faulty];
  const published = web({ ports: [makePort()] });
  const there = await examine(published, [{ nodeID: "n2" }], { nodes });
  assert.deepEqual(
    [there.condition, ...there.problems],
    ["failing", `node n2: ${networkProblems[0]}`],
  );
  assert.equal((await examine(published, [{}], { nodes })).condition, "warning");
  assert.equal((await examine(web(), [{ nodeID: "n2" }], { nodes })).condition, "healthy");
  assert.deepEqual(
    nodeCauses(Replica.empty(), faulty).map(({ kind }) => kind),
    ["closed-tunnel", "node-network"],
  );
});

it("labels that close a port or have no effect are named", async () => {
  const nodes = [makeNode({ id: "n1", description: { addresses: ["192.168.1.5"] } })];
  const labelled = async (labels: Record<string, string>) =>
    (
      await examine(web({ ports: [makePort()], spec: { labels } }), [{}], { nodes })
    ).problems.join();
  const closed = await labelled({ "weft.publish.address": "10.0.0.0/8" });
  assert.equal(closed, "port 8080/tcp: no node has an address in 10.0.0.0/8");
  for (const open of ["192.168.1.0/24", "127.0.0.1", "eth1"]) {
    assert.equal(await labelled({ "weft.publish.address": open }), "");
  }
  assert.match(await labelled({ "Weft.Publish.Allow": "10.0.0.0/8" }), /has no effect/);
});

const ROLLED_BACK = {
  state: "rollback_completed",
  message: "rollback completed",
  failure: { specVersion: 7, error: "task: non-zero exit (1)" },
} as const;

it("an automatic rollback is a warning with its reason, and one by the user is none", async () => {
  const updateStatus = ROLLED_BACK;
  const culprit = {
    ...exited(1),
    specVersion: { index: 7 },
    orchestration: { origin: "update" },
  } as const;
  const automatic = await examine(web({ updateStatus }), [culprit, {}]);
  assert.deepEqual(automatic.problems, [
    "the last update was rolled back: the program exits with status 1",
  ]);
  assert.equal(automatic.errorOf("t1"), undefined);
  const wanted = await examine(web({ updateStatus, previousSpec: web().spec }), [culprit, {}]);
  assert.equal(wanted.condition, "healthy");
  const paused = await examine(
    web({ updateStatus: { state: "paused", message: "update paused" } }),
    [{}],
  );
  assert.match(paused.fix, /docker service rollback web/);
});

it("a stored limit that is wrong is a warning with its reason", async () => {
  const service = web({ ports: [makePort()], spec: { labels: { "weft.publish.address": "1.2" } } });
  const { condition, problems } = await examine(service, [{}]);
  assert.equal(condition, "warning");
  assert.match(problems.join(), /^label weft\.publish\.address: "1\.2" is n/);
});

it("a damaged service is a cause, and its tasks can be listed", async () => {
  const damaged = { ...web(), spec: { ...web().spec, labels: undefined } } as unknown as Service;
  const { condition, errorOf } = await examine(damaged, [{}]);
  assert.equal(condition, "failing");
  assert.match(errorOf("t0") ?? "", /^the service cannot be examined: /);
});

it("a failed canary is no cause of its slot after the rollback", async () => {
  const updateStatus = ROLLED_BACK;
  const canary = {
    ...exited(1),
    slot: 1,
    desiredState: "shutdown",
    specVersion: { index: 7 },
    orchestration: { canaryPercent: 5 },
  } as const;
  const { condition, problems } = await examine(web({ updateStatus }), [{ slot: 1 }, canary]);
  assert.deepEqual(problems, ["the last update was rolled back: the program exits with status 1"]);
  assert.equal(condition, "warning");
});

it("a wait is a remark, and a problem if its step fails", async () => {
  const waiting = (more = {}): TaskInit[] => [
    { state: "preparing", status: { findings: { waiting: { step: "image", ...more } } } },
  ];
  const slow = await examine(web(), waiting(), { afterMs: 1e12 });
  assert.deepEqual(
    [slow.condition, slow.remarks, slow.errorOf("t0")],
    ["starting", ["the task waits for its image"], "waits for its image"],
  );
  const stuck = await examine(web(), waiting({ error: "a | b" }));
  assert.deepEqual(
    [stuck.condition, stuck.errorOf("t0")],
    ["warning", "the task waits for its image: a ¦ b"],
  );
});

it("a prepared task's wait for its start begins with the order, and blames no node", async () => {
  const waitsAfter = async (afterMs: number) =>
    (await examine(web(), [{ state: "ready" }], { afterMs })).remarks;
  assert.deepEqual(await waitsAfter(0), []);
  assert.deepEqual(await waitsAfter(3_600_000), ["the task waits for the start of its container"]);
});

describe("a fact that may be intended", () => {
  it("is no problem in any phase of a worker that exits with 0, and is one for a server", async () => {
    const ended = { state: "complete", desiredState: "shutdown" } as const;
    const phases: readonly (readonly TaskInit[])[] = [
      [{ state: "complete" }],
      [ended, successor(3, { state: "ready", desiredState: "ready" })],
      [ended, successor(3, { state: "starting" })],
      [ended, successor(3)],
    ];
    for (const tasks of phases) {
      const { condition, remarks } = await examine(web(), tasks);
      assert.equal(condition, "healthy");
      assert.match(remarks.join(), /exits with status 0/);
      assert.equal((await examine(web({ ports: [makePort()] }), tasks)).condition, "failing");
    }
  });

  it("becomes a problem when its task fails a health check, or a host name gets only 5xx", async () => {
    const labels = { "weft.http.host": "a.test", "weft.http.port": "80", "weft.http.tls": "off" };
    const kindsOf = async (findings: TaskFindings, description = {}) => {
      const task = {
        status: { findings: { ...findings, throttled: true } },
        specVersion: { index: 99 },
      } as const;
      const nodes = [makeNode({ id: "n1", description })];
      const { causes } = await examine(web({ spec: { labels } }), [task], { nodes });
      return causes.map(({ kind }) => kind);
    };
    assert.deepEqual(await kindsOf({}), []);
    assert.deepEqual(await kindsOf({ failedCheck: { exitCode: -1, output: "" } }), [
      "throttled",
      "unhealthy",
    ]);
    const failingRoutes = [{ serviceID: "s1", kind: "erring" }];
    assert.deepEqual(await kindsOf({}, { failingRoutes }), ["server-errors", "throttled"]);
  });

  it("is no problem of a global service whose nodes may still join", async () => {
    const conditionOf = async (constraint: string) =>
      (await examine(web({ global: true, task: { placement: { constraints: [constraint] } } }), []))
        .condition;
    assert.equal(await conditionOf("node.labels.gpu==yes"), "stopped");
    assert.equal(await conditionOf("node.role==master"), "warning");
  });
});

it("a failure after a long life is over in ten minutes", async () => {
  const tasks = [exited(1), { orchestration: { failures: { inRow: 1, lastLifeMs: 86_400_000 } } }];
  assert.equal((await examine(web(), tasks, { afterMs: 599_000 })).condition, "warning");
  assert.equal((await examine(web(), tasks, { afterMs: 601_000 })).condition, "healthy");
});

it("the advice for a wrong label has the flag of the label's place", async () => {
  const containerSpec = { image: "nginx", labels: { "weft.hold": "true" } };
  const spec = { labels: { "weft.drain.timeout": "container label x" } };
  const { causes } = await examine(web({ spec, task: { containerSpec } }), [{}]);
  assert.deepEqual(
    causes.map(({ fix }) => /--\S+/.exec(fix)?.[0]),
    ["--label-rm", "--container-label-rm"],
  );
});

it("a stack's service gets a reminder only if the advice changes its spec", async () => {
  const remarksFor = async (constraint: string) => {
    const spec = { labels: { "com.docker.stack.namespace": "shop" } };
    const service = web({ spec, task: { placement: { constraints: [constraint] } } });
    return (await examine(service, [{ state: "pending", status: { err: "no suitable node" } }]))
      .remarks;
  };
  assert.match((await remarksFor("node.role==master")).join(), /same change in the stack file/);
  assert.deepEqual(await remarksFor("node.labels.zone==east"), []);
});
