/** Services over the API: what is read, written and refused. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  makeNode,
  makeOverlay,
  makePort,
  makeService,
  makeTask,
} from "../../../shared/cluster/testing/factories.ts";
import { ask } from "../testing/fake-engine-api.ts";
import { type Json, testApi, textOf } from "../testing/test-api.ts";

const api = testApi();
const { get, list, post, refusal, put } = api;

describe("services", () => {
  const spec = {
    Name: "web",
    TaskTemplate: { ContainerSpec: { Image: "nginx" } },
    EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort: 8080 }] },
  };

  it("is created with defaults for omitted fields", async () => {
    const { ID: id = "" } = await post("/v1.41/services/create", spec);
    const service = api.backend.store.view().get("service", textOf(id));
    assert.equal(service?.specVersion.index, service?.version.index);
    const read = await get("/services/web");
    assert.deepEqual(read["Spec"], {
      Name: "web",
      Labels: {},
      TaskTemplate: {
        ContainerSpec: { Image: "nginx", Isolation: "default" },
        ForceUpdate: 0,
        Runtime: "container",
      },
      Mode: { Replicated: { Replicas: 1 } },
      EndpointSpec: {
        Mode: "vip",
        Ports: [{ Protocol: "tcp", TargetPort: 80, PublishedPort: 8080, PublishMode: "ingress" }],
      },
    });
    assert.deepEqual(read["Endpoint"], { Spec: {} });
  });

  it("has an endpoint's mode without ports and addresses where Docker has it", async () => {
    const endpoint = { spec: { mode: "vip", ports: [] }, ports: [], virtualIPs: [] } as const;
    const port = { protocol: "tcp", targetPort: 80, publishMode: "ingress" } as const;
    const task = { networks: [{ target: "host" }] };
    for (const [init, Spec] of [
      [{ previousSpec: makeService().spec }, {}],
      [{ previousSpec: makeService({ ports: [port] }).spec }, { Mode: "vip" }],
      [{ previousSpec: makeService({ task }).spec }, { Mode: "vip" }],
      [{ task }, { Mode: "vip" }],
    ] as const) {
      const service = makeService({ ...init, endpoint });
      await put(service);
      assert.deepEqual((await get(`/services/${service.id}`))["Endpoint"], { Spec });
    }
  });

  it("is shown with Docker's default for the monitoring of updates", async () => {
    await post("/services/create", { ...spec, UpdateConfig: { Parallelism: 2, Delay: 1_000 } });
    const shown = (await get("/services/web?insertDefaults=true"))["Spec"] as Json;
    const { UpdateConfig, RollbackConfig } = shown as Record<string, Json>;
    assert.deepEqual(
      [UpdateConfig, RollbackConfig].map((each) => [each?.["Parallelism"], each?.["Monitor"]]),
      [
        [2, 5e9],
        [1, 5e9],
      ],
    );
  });

  it("runs on the host's network also with options that cannot apply there", async () => {
    const Networks = [{ Target: "host" }, { Target: "bridge" }];
    const Ports = [
      { TargetPort: 80, PublishedPort: 8080 },
      { TargetPort: 53, PublishedPort: 53, Protocol: "udp", PublishMode: "host" },
    ];
    const TaskTemplate = { ...spec.TaskTemplate, Networks };
    const answer = await post("/services/create", {
      Name: "web",
      TaskTemplate,
      EndpointSpec: { Ports },
    });
    assert.deepEqual(answer["Warnings"], [
      "the tasks use the network host and cannot join bridge",
      "port 80/tcp is answered only on the tasks' own hosts, because the service uses the network host",
    ]);
    const [service] = api.backend.store.view().list("service");
    assert.deepEqual(service?.spec.taskTemplate.networks, [{ target: "host" }]);
    const ports = service.spec.endpointSpec?.ports ?? [];
    assert.deepEqual(
      ports.map(({ publishedPort, publishMode }) => [publishedPort, publishMode]),
      [
        [80, "host"],
        [53, "host"],
      ],
    );
  });

  it("shows the ports at which its tasks listen on the host's network", async () => {
    const port = makePort({ publishMode: "host" });
    const endpoint = { spec: { mode: "vip", ports: [port] }, ports: [], virtualIPs: [] } as const;
    const task = { networks: [{ target: "host" }] };
    await put(makeService({ name: "web", ports: [port], task, endpoint }));
    const { Endpoint } = await get("/services/web");
    const answered = { Protocol: "tcp", TargetPort: 80, PublishedPort: 80, PublishMode: "host" };
    assert.deepEqual(Endpoint?.["Ports"], [answered]);
  });

  it("shows the default propagation of a bind mount with other options", async () => {
    const mount = { Type: "bind", Source: "/a", Target: "/b" };
    const withOptions = (BindOptions: Readonly<Record<string, unknown>>) => {
      const ContainerSpec = { Image: "nginx", Mounts: [{ ...mount, BindOptions }] };
      return { Name: "web", TaskTemplate: { ContainerSpec } };
    };
    const body = JSON.stringify(withOptions({ Propagation: "upwards" }));
    const refused = await refusal("/services/create", { method: "POST", body });
    assert.deepEqual(refused, [400, 'invalid MountPropagation: "upwards"']);
    await post("/services/create", withOptions({ NonRecursive: true }));
    const { Spec } = await get("/services/web");
    const { Mounts } = Spec?.["TaskTemplate"]?.["ContainerSpec"] ?? {};
    const BindOptions = { Propagation: "rprivate", NonRecursive: true };
    assert.deepEqual(Mounts, [{ ...mount, BindOptions }]);
  });

  it("is accepted with options that its tasks may be rejected for, as in Docker", async () => {
    const container = { Image: "nginx", OomScoreAdj: 5_000, Isolation: "hyperv" };
    const onBridge = { ...spec.TaskTemplate, Networks: [{ Target: "bridge" }] };
    await post("/services/create", { Name: "odd", TaskTemplate: { ContainerSpec: container } });
    await post("/services/create", { ...spec, Name: "bridged", TaskTemplate: onBridge });
    const [bridged, odd] = api.backend.store
      .view()
      .list("service")
      .toSorted((a, b) => a.spec.name.localeCompare(b.spec.name));
    assert.equal(odd?.spec.taskTemplate.containerSpec.isolation, "hyperv");
    assert.deepEqual(bridged?.spec.taskTemplate.networks, [{ target: "bridge" }]);
  });

  it("uses the host's network when the older field Networks names it", async () => {
    await post("/services/create", { ...spec, Networks: [{ Target: "host" }] });
    const [service] = api.backend.store.view().list("service");
    assert.deepEqual(service?.spec.taskTemplate.networks, [{ target: "host" }]);
  });

  it("gets a random name by default", async () => {
    const { Name: _, ...nameless } = spec;
    await post("/services/create", nameless);
    await post("/services/create", { ...nameless, EndpointSpec: {} });
    const names = (await list("/services")).map((service) => textOf(service["Spec"]?.["Name"]));
    assert.equal(new Set(names).size, 2);
    for (const name of names) assert.match(name, /^[a-z]+_[a-z]+\d*$/);
  });

  it("keeps the credentials for its image, and never shows them", async () => {
    const body = JSON.stringify(spec);
    const headers = { "X-Registry-Auth": "c2VjcmV0" };
    await get("/services/create", { method: "POST", body, headers });
    const [service] = api.backend.store.view().list("service");
    assert.equal(service?.registryAuth, "c2VjcmV0");
    assert.doesNotMatch((await ask(api.host, "/services/web")).text, /c2VjcmV0/);
    const version = service?.version.index;
    await post(`/services/web/update?version=${version}&registryAuthFrom=spec`, {
      ...spec,
      Labels: { a: "b" },
    });
    assert.equal(api.backend.store.view().list("service")[0]?.registryAuth, "c2VjcmV0");
  });

  it("can have a stop grace period of a year", async () => {
    const ContainerSpec = { Image: "nginx", StopGracePeriod: 365 * 86_400e9 };
    await post("/services/create", { ...spec, TaskTemplate: { ContainerSpec } });
    const [service] = api.backend.store.view().list("service");
    assert.equal(service?.spec.taskTemplate.containerSpec.stopGracePeriod, 31_536_000e9);
  });

  it("restores the credentials of the previous spec in a rollback", async () => {
    const service = () => api.backend.store.view().list("service")[0];
    const write = (path: string, image: string, auth?: string) => {
      const body = { ...spec, TaskTemplate: { ContainerSpec: { Image: image } } };
      const headers = auth === undefined ? {} : { "X-Registry-Auth": auth };
      return get(path, { method: "POST", body: JSON.stringify(body), headers });
    };
    const update = (query = "") =>
      `/services/web/update?version=${service()?.version.index}${query}`;
    await write("/services/create", "a.example/app", "of-a");
    await write(update(), "b.example/app", "of-b");
    await write(update("&rollback=previous"), "b.example/app");
    assert.equal(service()?.spec.taskTemplate.containerSpec.image, "a.example/app");
    assert.equal(service()?.registryAuth, "of-a");
    await write(update("&registryAuthFrom=previous-spec"), "b.example/app");
    assert.equal(service()?.registryAuth, "of-b");
  });

  it("is updated only from its current version, and can be rolled back", async () => {
    await post("/services/create", spec);
    const versionOf = async () => Number((await get("/services/web"))["Version"]?.["Index"]);
    const seen = await versionOf();
    await api.backend.store.update((tx) => {
      const [service] = tx.list("service");
      if (service === undefined) return;
      const updateStatus = { state: "completed", message: "update completed" } as const;
      tx.put("service", { ...service, updateStatus });
    });
    const scaled = { ...spec, Mode: { Replicated: { Replicas: 3 } } };
    // The end of the previous update does not count as a change of the spec.
    // Docker's CLI 29 sends `rollback=none` with every update.
    await post(`/services/web/update?version=${seen}&rollback=none`, scaled);
    assert.deepEqual(
      await refusal(`/services/web/update?version=${seen}`, {
        method: "POST",
        body: JSON.stringify(spec),
      }),
      [500, "rpc error: code = Unknown desc = update out of sequence"],
    );
    const updated = await get("/services/web");
    assert.equal(updated["Spec"]?.["Mode"]?.["Replicated"]?.["Replicas"], 3);
    assert.equal(updated["PreviousSpec"]?.["Mode"]?.["Replicated"]?.["Replicas"], 1);
    // A client that waits must not take the last update's end for this one's.
    assert.equal(updated["UpdateStatus"], undefined);
    await post(`/services/web/update?version=${await versionOf()}&rollback=previous`, scaled);
    const back = await get("/services/web");
    assert.equal(back["Spec"]?.["Mode"]?.["Replicated"]?.["Replicas"], 1);
    assert.equal(back["UpdateStatus"]?.["State"], "rollback_started");
    const [service] = api.backend.store.view().list("service");
    assert.equal(service?.specVersion.index, service?.version.index);
  });

  it("changes networks in its task template, not in the older field alone", async () => {
    await api.backend.store.update((tx) => {
      for (const name of ["a", "b"]) tx.put("network", makeOverlay({ id: `${name}-id`, name }));
    });
    await post("/services/create", { ...spec, Networks: [{ Target: "a" }] });
    const update = (body: unknown) => {
      const version = api.backend.store.view().list("service")[0]?.version.index;
      const init = { method: "POST", body: JSON.stringify(body) };
      return ask(api.host, `/services/web/update?version=${version}`, init);
    };
    const { status, text } = await update({ ...spec, Networks: [{ Target: "b" }] });
    assert.equal(status, 501);
    assert.match(text, /Unimplemented desc = networks must be migrated to TaskSpec before being/);
    const TaskTemplate = { ...spec.TaskTemplate, Networks: [{ Target: "b" }] };
    for (const body of [
      { ...spec, Networks: [{ Target: "a-id" }] },
      { ...spec, TaskTemplate },
    ]) {
      assert.equal((await update(body)).status, 200);
    }
  });

  it("keeps the previous spec when it is scaled during an update", async () => {
    const service = () => api.backend.store.view().list("service")[0];
    const write = (image: string, replicas: number) =>
      post(`/services/web/update?version=${service()?.version.index}`, {
        ...spec,
        Mode: { Replicated: { Replicas: replicas } },
        TaskTemplate: { ContainerSpec: { Image: image } },
      });
    const before = () => [
      service()?.previousSpec?.taskTemplate.containerSpec.image,
      service()?.previousSpec?.mode.replicated?.replicas,
    ];
    await post("/services/create", { ...spec, TaskTemplate: { ContainerSpec: { Image: "a" } } });
    const { id = "", spec: first } = service() ?? {};
    const task = makeTask({ id: "t1", serviceID: id, nodeID: "n1", state: "running" });
    await api.backend.store.update((tx) =>
      tx.put("task", { ...task, spec: first?.taskTemplate ?? task.spec }),
    );
    await write("b", 1);
    await write("b", 3);
    assert.deepEqual(before(), ["a", 3], "nor does it matter that the update has yet to begin");
    await api.backend.store.update((tx) => {
      const updateStatus = { state: "updating", message: "update in progress" } as const;
      for (const one of tx.list("service")) tx.put("service", { ...one, updateStatus });
    });
    const version = service()?.specVersion.index;
    await write("b", 5);
    assert.equal(service()?.spec.mode.replicated?.replicas, 5);
    assert.deepEqual(before(), ["a", 5]);
    assert.equal(service()?.updateStatus?.state, "updating");
    assert.equal(service()?.specVersion.index, version);
    await write("c", 6);
    assert.deepEqual(before(), ["a", 5], "b has never run");
    assert.notEqual(service()?.specVersion.index, version);
  });

  it("is listed by name, ID, label and mode, with its number of tasks", async () => {
    const global = makeService({ name: "agent", global: true, spec: { labels: { tier: "ops" } } });
    await put(makeService({ id: "s1", name: "web", replicas: 3 }), global);
    await api.backend.store.update((tx) => {
      tx.put("task", makeTask({ serviceID: "s1", state: "running" }));
      tx.put("task", makeTask({ serviceID: "s1", state: "pending" }));
      tx.put("task", makeTask({ serviceID: global.id, state: "starting" }));
      tx.put(
        "task",
        makeTask({ serviceID: global.id, state: "shutdown", desiredState: "shutdown" }),
      );
    });
    const named = async (filters: string) =>
      (await list(`/services?filters=${filters}`)).map((each) => each["Spec"]?.["Name"]);
    assert.deepEqual(await named('{"name":["we"]}'), ["web"]);
    assert.deepEqual(await named('{"name":{"we":true,"ag":false}}'), ["web"]);
    assert.deepEqual(await named('{"id":["s1"]}'), ["web"]);
    assert.deepEqual(await named('{"label":["tier=ops"]}'), ["agent"]);
    assert.deepEqual(await named('{"label":["tier=dev"]}'), []);
    assert.deepEqual(await named('{"mode":["global"]}'), ["agent"]);
    const listed = await list("/services?status=true");
    const counts = Object.fromEntries(
      listed.map((each) => [textOf(each["Spec"]?.["Name"]), each["ServiceStatus"]]),
    );
    assert.deepEqual(counts, {
      web: { RunningTasks: 1, DesiredTasks: 3, CompletedTasks: 0 },
      agent: { RunningTasks: 0, DesiredTasks: 1, CompletedTasks: 0 },
    });
  });

  it("does not count tasks on an unavailable node, and shows them as shut down", async () => {
    await put(makeService({ id: "s1", name: "web", replicas: 2 }));
    await api.backend.store.update((tx) => {
      for (const [id, state] of [
        ["n8", "ready"],
        ["n9", "down"],
      ] as const) {
        tx.put("node", makeNode({ id, hostname: id, state }));
        tx.put("task", makeTask({ serviceID: "s1", nodeID: id, state: "running" }));
      }
    });
    const running = async () => {
      const [web] = await list("/services?status=true");
      return web?.["ServiceStatus"]?.["RunningTasks"];
    };
    assert.equal(await running(), 1);
    const tasks = await list("/tasks");
    assert.deepEqual(
      tasks.map((task) => `${textOf(task["NodeID"])} ${textOf(task["DesiredState"])}`).sort(),
      ["n8 running", "n9 shutdown"],
    );
    assert.equal((await list('/tasks?filters={"desired-state":["running"]}')).length, 1);
    // Another task has replaced it, although its own end is unknown.
    await api.backend.store.update((tx) => {
      const [lost] = tx.tasksOfNode("n9");
      if (lost !== undefined) tx.put("task", { ...lost, desiredState: "shutdown" });
      tx.put("task", makeTask({ serviceID: "s1", nodeID: "n8", state: "running" }));
    });
    assert.equal(await running(), 2);
  });

  it("counts a job's completed tasks on a node that became unavailable later", async () => {
    const replicatedJob = { totalCompletions: 1, maxConcurrent: 1 };
    const jobStatus = { jobIteration: 1, lastExecution: "2026-01-02T03:04:05Z" };
    await put({
      ...makeService({ id: "s1", name: "job", spec: { mode: { replicatedJob } } }),
      jobStatus,
    });
    await api.backend.store.update((tx) => {
      tx.put("node", makeNode({ id: "n9", hostname: "n9", state: "down" }));
      const task = makeTask({ serviceID: "s1", nodeID: "n9", state: "complete" });
      tx.put("task", { ...task, jobIteration: 1 });
    });
    const [job] = await list("/services?status=true");
    assert.equal(job?.["ServiceStatus"]?.["CompletedTasks"], 1);
  });

  it("is accepted with an SCTP port, without a warning", async () => {
    const port = { TargetPort: 80, PublishedPort: 9, Protocol: "sctp" };
    const created = await post("/services/create", { ...spec, EndpointSpec: { Ports: [port] } });
    assert.deepEqual(created["Warnings"] ?? [], []);
  });

  it("is published over TCP in the mesh when the words for that are unknown, as in Docker", async () => {
    const port = { TargetPort: 80, PublishedPort: 9, Protocol: "icmp", PublishMode: "x" };
    await post("/services/create", { ...spec, EndpointSpec: { Ports: [port] } });
    const [service] = api.backend.store.view().list("service");
    assert.deepEqual(service?.spec.endpointSpec?.ports, [
      { protocol: "tcp", targetPort: 80, publishedPort: 9, publishMode: "ingress" },
    ]);
  });

  for (const [key, value, words] of [
    ["weft.drain.timeout", "soon", /label weft\.drain\.timeout: "soon" is not a duration: .* 30s/],
    ["weft.drain.timout", "30s", /timout has no effect: write weft\.drain\.timeout/],
    ["weft.publish.allow", "eth0", /"eth0" is neither an address nor a network/],
  ] as const) {
    it(`is neither made nor changed with the label ${key}=${value}`, async () => {
      const wrong = JSON.stringify({ ...spec, Labels: { tier: "web", [key]: value } });
      const made = await refusal("/services/create", { method: "POST", body: wrong });
      assert.equal(made[0], 400);
      assert.match(made[1], words);
      assert.deepEqual(api.backend.store.view().list("service"), []);
      await put(makeService({ id: "s", name: "web", spec: { labels: { tier: "old" } } }));
      const { version } = api.backend.store.view().get("service", "s") ?? assert.fail();
      const path = `/services/s/update?version=${version.index}`;
      const changed = await refusal(path, { method: "POST", body: wrong });
      assert.equal(changed[0], 400);
      assert.match(changed[1], words);
      assert.deepEqual(api.backend.store.view().get("service", "s")?.spec.labels, { tier: "old" });
    });
  }

  it("causes a warning when a label names a port that it does not publish", async () => {
    const of = (port: number) => ({ ...spec, Labels: { [`weft.publish.allow.${port}`]: "::1" } });
    const { Warnings: made } = await post("/services/create", of(80));
    const words = [
      "label weft.publish.allow.80 limits nothing: the service does not publish port 80",
    ];
    assert.deepEqual(made, words);
    const update = (body: unknown) => {
      const version = api.backend.store.view().list("service")[0]?.version.index;
      return post(`/services/web/update?version=${version}`, body);
    };
    assert.deepEqual(await update(of(80)), { Warnings: words });
    assert.deepEqual(await update(of(8080)), { Warnings: null });
    // The managers choose it.
    const EndpointSpec = { Ports: [{ TargetPort: 80 }] };
    assert.deepEqual(await update({ ...of(30_000), EndpointSpec }), { Warnings: null });
  });

  it("cannot publish a port that the allocator chose for another service", async () => {
    const { publishedPort: _, ...asked } = makePort();
    const given = { ...asked, publishedPort: 30_000 };
    const endpoint = {
      spec: { mode: "vip", ports: [asked] },
      ports: [given],
      virtualIPs: [],
    } as const;
    await put(makeService({ id: "auto", name: "auto", ports: [asked], endpoint }));
    const body = JSON.stringify({
      ...spec,
      EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort: 30_000 }] },
    });
    const [status, message] = await refusal("/services/create", { method: "POST", body });
    assert.deepEqual(
      [status, message.includes("'30000' is already in use by service 'auto'")],
      [400, true],
    );
    // As in a stack file that has it go from one service to another: the allocator has not taken it back yet.
    await put(makeService({ id: "auto", name: "auto", ports: [], endpoint }));
    assert.ok((await get("/services/create", { method: "POST", body }))["ID"]);
  });

  it("is refused with a body that is too large, and the next request is answered", async () => {
    const body = JSON.stringify({ ...spec, Labels: { big: "x".repeat(5 * 1024 * 1024) } });
    const [status, message] = await refusal("/services/create", { method: "POST", body });
    assert.deepEqual([status, message], [400, "the request's body is larger than 4 MiB"]);
    assert.deepEqual(await get("/services"), []);
  });
});
