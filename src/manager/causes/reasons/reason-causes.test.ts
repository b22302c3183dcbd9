import assert from "node:assert/strict";
import { it } from "node:test";
import * as fc from "fast-check";
import type { ConfigID, NetworkID } from "../../../base/ids.ts";
import type { ContainerSpec, Service, TaskFindings } from "../../../shared/cluster/objects.ts";
import { packSource } from "../../../shared/cluster/tasks/packs.ts";
import {
  makeConfig,
  makeNetwork,
  makeNode,
  makePort,
  makeService,
  makeTask,
} from "../../../shared/cluster/testing/factories.ts";
import { createMemoryStore } from "../../store/testing/memory-store.ts";
import { diagnoser } from "../diagnosis.ts";

type Case = Partial<ContainerSpec> & { readonly findings?: TaskFindings; readonly log?: string };

const STACK = { "com.docker.stack.namespace": "shop" };

function service(name: string, target: string, containerSpec: ContainerSpec): Service {
  return makeService({ id: name, name, task: { containerSpec, networks: [{ target }] } });
}

/** The causes of `web`, which shares a network with `db` and none with `cache`. With a log, its task has failed. */
async function diagnosisOf({ findings = {}, log, ...settings }: Case, labels = {}) {
  const web = service("web", "front", { image: "web", ...settings });
  const ports = [makePort({ publishedPort: 15432, targetPort: 5432 })];
  const endpoint = {
    spec: { mode: "vip", ports },
    ports,
    virtualIPs: [{ networkID: "front" as NetworkID, addr: "10.0.1.2/24" }],
  } as const;
  const store = createMemoryStore();
  await store.update((tx) => {
    tx.put("node", makeNode({ id: "n1", hostname: "n1" }));
    for (const id of ["front", "back"])
      tx.put(
        "network",
        makeNetwork({ id, spec: { ...makeNetwork().spec, name: id, ingress: false } }),
      );
    tx.put("service", { ...service("db", "front", { image: "postgres:16" }), endpoint });
    tx.put("service", service("cache", "back", { image: "redis" }));
    tx.put("service", web);
    tx.put("config", { ...makeConfig("own"), spec: { name: "own", labels: STACK, data: "" } });
    tx.put("task", makeTask({ serviceID: "db", nodeID: "n1" }));
    const status = { findings: log ? { logLines: [log] } : findings };
    tx.put(
      "task",
      makeTask({
        serviceID: "web",
        nodeID: "n1",
        spec: web.spec.taskTemplate,
        state: log ? "failed" : "running",
        status,
      }),
    );
  });
  return diagnoser(store.view(), 0)({ ...web, spec: { ...web.spec, labels } });
}

async function causesOf(one: Case): Promise<string> {
  const { causes } = await diagnosisOf(one);
  return causes.map(({ problem, fix, checked }) => `${problem}: ${checked ?? fix}`).join("\n");
}

it("the errors of common programs lead to their reason", async () => {
  const apart =
    /^web asks for cache, and they share no network: Run '.* --network-add back web'\.\n/;
  const local = /^web connects to localhost:5432, .* Use db:5432 in place/;
  const logs = {
    "wget: bad address 'cache:6379'": apart,
    "Error: getaddrinfo ENOTFOUND cache": apart,
    "curl: (6) Could not resolve host: cache": apart,
    "dial tcp: lookup cache on 127.0.0.11:53: connection refused": apart,
    'nginx: [emerg] host not found in upstream "cache:80" in /etc/nginx/nginx.conf:3': apart,
    'could not translate host name "dbb" to address': /the nearest is db:/,
    'connection to server at "localhost" (127.0.0.1), port 5432 failed: Connection refused': local,
    "Error: connect ECONNREFUSED 127.0.0.1:5432": local,
    "getaddrinfo ENOTFOUND host.docker.internal": /--host-add host.docker.internal:host-gateway/,
    "exec /start.sh: no such file or directory": /interpreter is missing: .*CRLF/,
    "env: can't execute 'bash\\r': No such file or directory": /^the script has Windows line/,
    "You must specify POSTGRES_PASSWORD to a non-empty value": /--env-add POSTGRES_PASSWORD=VALUE/,
  };
  for (const [log, expected] of Object.entries(logs))
    assert.match(await causesOf({ log }), expected, log);
});

it("a failed write to a project's single file names the way out", async () => {
  const file = { name: "/etc/app.ini", uid: "0", gid: "0", mode: 0o644 };
  const configs = [{ configID: "c" as ConfigID, configName: "app.ini", file }];
  const mounts = [
    { type: "bind", source: packSource("a"), target: file.name, readOnly: true },
  ] as const;
  for (const mounted of [{ configs }, { mounts }]) {
    const log = "/etc/app.ini: Read-only file system";
    const { causes } = await diagnosisOf(
      { ...mounted, log },
      { "com.docker.compose.service": "web" },
    );
    assert.match(
      causes.map(({ problem }) => problem).join(),
      /app\.ini, and a single mounted file/,
    );
  }
});

it("an error that the cluster does not explain gets no advice", async () => {
  const logs = [
    "bad address 'db'",
    "ENOTFOUND example.test",
    "/proc/x: Read-only file system",
    "permission denied for table users",
  ];
  for (const log of logs) assert.match(await causesOf({ log }), /^failed: .* no known cause$/, log);
});

it("a name with a domain has its reason", async () => {
  const names = {
    "tasks.cache": /share no network/,
    "tasks.queue": /asks for tasks.queue, and no service/,
    "tasks.dbb": /--env-add A_HOST=tasks.db web/,
    "cache.back": /is not in the network back: .* --network-add back web/,
    "tasks.cache.back": /is not in the network back/,
    "db.back": /--env-add A_HOST=db web/,
    "dbb.front": /--env-add A_HOST=db web/,
    "db.default.svc.cluster.local": /--env-add A_HOST=db web/,
  };
  for (const [name, expected] of Object.entries(names))
    assert.match(
      await causesOf({ env: [`A_HOST=${name}`], findings: { unresolved: [name] } }),
      expected,
      name,
    );
});

it("a host name from a template is no typo, also for a replica that does not run", async () => {
  const env = ["A_HOST=web1", "B_HOST=web2"];
  const hostname = "web{{.Task.Slot}}";
  assert.match((await diagnosisOf({ env })).remarks.join(), /resembles web/);
  assert.deepEqual((await diagnosisOf({ env, hostname })).remarks, []);
  assert.equal(await causesOf({ env, hostname, findings: { unresolved: ["web2"] } }), "");
  assert.match(await causesOf({ hostname, log: "bad address 'dbb'" }), /the nearest is db/);
});

it("a missing variable is one problem, and a stack's file needs its fix too", async () => {
  const log = "DB_PASSWORD is not set";
  const { causes, remarks } = await diagnosisOf({ log }, { "com.docker.stack.namespace": "shop" });
  assert.deepEqual(
    causes.map(({ output }) => output?.lines),
    [[log]],
  );
  assert.match(remarks.join(), /in the stack file/);
  assert.deepEqual((await diagnosisOf({ log })).remarks, []);
});

it("a config whose path is in the log is named", async () => {
  const file = { name: "/etc/app.conf", uid: "0", gid: "0", mode: 0o444 };
  const configs = [{ configID: "c1" as ConfigID, configName: "site", file }];
  const { remarks } = await diagnosisOf({ configs, log: "unknown directive in /etc/app.conf:3" });
  assert.match(remarks.join(), /is the config site, which 'weft config set site FILE'/);
});

it("a project's own file is repaired by a deploy, and an external config is not", async () => {
  const file = { name: "/app/start", uid: "0", gid: "0", mode: 0o444 };
  const config = (id: string) => ({
    configs: [{ configID: id as ConfigID, configName: id, file }],
  });
  const pack = { mounts: [{ type: "bind", source: packSource("app"), target: "/app" }] } as const;
  const adviceOf = async (files: Case, log: string) => {
    const labels = { ...STACK, "com.docker.compose.service": "web" };
    const { causes, remarks } = await diagnosisOf({ ...files, log }, labels);
    return [...causes.map(({ fix }) => fix), ...remarks].join();
  };
  for (const [files, log] of [
    [config("own"), "syntax error in /app/start:3"],
    [config("own"), "exec: /app/start: Permission denied"],
    [pack, "exec: /app/start: Permission denied"],
    [pack, "cat: /app/key: Permission denied"],
  ] as const)
    assert.match(await adviceOf(files, log), /project.*'weft deploy'/, log);
  assert.match(await adviceOf(config("other"), "error in /app/start:3"), /weft config set other/);
});

it("a working service has no cause", async () => {
  const cases: readonly Case[] = [
    { env: ["URL=postgres://cache:1234@db:5432/cache", "KIND=cache", "BASIC_AUTH=cache:1234"] },
    { env: ["PUBLIC_URL=http://localhost:3000", "SMTP_HOST=mail", "A=https://cache.example.test"] },
    { env: ["CACHE_HOST=cache"], hosts: ["192.0.2.1 cache"] },
    { env: ["REDIS_HOST=cache"] },
    {
      env: ["AGENT=localhost:8126"],
      findings: { unreached: [{ address: "127.0.0.1", port: 8126 }] },
    },
    // The refusal dates from before the start of db.
    { findings: { unreached: [{ address: "10.0.1.2", port: 5432 }] } },
    { findings: { unresolved: ["wpad", "tasks.web", "db", "db.front", "db.io", "db.internal"] } },
    {
      findings: {
        unreached: [
          { address: "127.0.0.1", port: 4317 },
          { address: "10.0.1.9", port: 80 },
        ],
      },
    },
  ];
  for (const one of cases) assert.equal(await causesOf(one), "");
});

it("settings alone are a cause only of a task that fails, and no password is quoted", async () => {
  assert.match(
    await causesOf({ env: ["REDIS_HOST=cache"], log: "fatal" }),
    /share no network.* If the program does not use/,
  );
  const text = await causesOf({ env: ["URL=postgres://app:hunter2@db:15432/shop"], log: "fatal" });
  assert.match(text, /Use db:5432 in place of db:15432 in the program's/);
  assert.doesNotMatch(text, /hunter2/);
});

it("any setting and any log line can be examined", async () => {
  const text = fc.string({
    unit: fc.constantFrom(
      ..."db|:|://|80|@|=|A_HOST|/| |refused|localhost|permission denied".split("|"),
    ),
  });
  await fc.assert(
    fc.property(text, text, async (variable, log) => {
      assert.doesNotMatch(await causesOf({ env: [variable], log }), /cannot be examined|undefined/);
    }),
  );
});
