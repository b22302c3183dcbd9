import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeNetwork } from "../../shared/docker/engine-objects.ts";
import { decodeSecrets, decodeService } from "../../shared/docker/swarm-objects.ts";
import { copiedService, hostsOf } from "./copied-service.ts";
import { copyPlan, groupsOf, hostAccessNotes, hostOrder, registriesOf } from "./copy-plan.ts";
import { withIDs } from "./copy-swarm.ts";
import { managerAddress } from "./host-step.ts";
import { decodeSnapshot, encodeSnapshot, type SwarmSnapshot } from "./swarm-snapshot.ts";
import { sshArguments } from "./swarm-source.ts";
import { endsFirst } from "./switch-service.ts";

const node = (ID: string, Role = "worker") => ({
  ID,
  Spec: { Role, Labels: { rack: "a" } },
  Description: { Hostname: `host-${ID}` },
});

const service = (name: string, container = {}, spec = {}) => ({
  ID: `id-${name}`,
  Spec: {
    Name: name,
    Labels: {},
    Mode: { Replicated: { Replicas: 2 } },
    TaskTemplate: {
      ContainerSpec: { Image: "nginx", ...container },
      Networks: [{ Target: "net1" }],
    },
    ...spec,
  },
});

const VOLUME = { Mounts: [{ Type: "volume", Source: "data", Target: "/data" }] };
const network = (Id: string, Name: string, more = {}) => ({
  Id,
  Name,
  Driver: "overlay",
  Internal: false,
  Attachable: true,
  EnableIPv6: false,
  Labels: {},
  Options: { "com.docker.network.driver.overlay.vxlanid_list": "4097" },
  IPAM: { Driver: "default", Config: [{ Subnet: "10.50.0.0/24" }] },
  ...more,
});

const GIVEN = {
  clusterID: "c".repeat(25),
  nodes: [node("m", "manager"), node("a"), node("b")],
  networks: [network("net1", "shared"), network("in", "ingress", { Ingress: true })],
  configs: [{ ID: "c1", Spec: { Name: "site", Data: "aGVsbG8=", Labels: {} } }],
  secrets: [
    { ID: "s1", Spec: { Name: "pass", Labels: {} } },
    { ID: "s2", Spec: { Name: "vault", Labels: {}, Driver: { Name: "vault" } } },
  ],
  services: [
    service("web", { Secrets: [{ SecretID: "s1", SecretName: "pass", File: { Name: "pass" } }] }),
    service("db", VOLUME),
    service("odd", { Isolation: "hyperv" }),
  ],
  tasks: [{ ServiceID: "id-db", NodeID: "b" }],
};
const SWARM = decodeSnapshot(GIVEN);
const swarmWith = (changes: object) => decodeSnapshot({ ...GIVEN, ...changes });
const NOTHING = { network: new Map(), config: new Map(), secret: new Map(), service: new Map() };

test("the plan names the services that will reach their host from another subnet", () => {
  const web = service("web", {}, { EndpointSpec: { Ports: [{ TargetPort: 80 }] } });
  const notesOf = (...services: readonly object[]) =>
    hostAccessNotes(decodeSnapshot({ ...GIVEN, services }));
  assert.deepEqual(notesOf(service("db")), []);
  assert.match(
    notesOf(web, service("db")).join("\n"),
    /ingress: web\n.*allow from 10\.255\.0\.0\/16/,
  );
});

test("a saved Swarm has Docker's objects as they came", () => {
  assert.deepEqual(encodeSnapshot(SWARM), GIVEN);
});

test("the plan names what is made, what is there, and what cannot be", () => {
  const configs = decodeSecrets([{ Spec: { Name: "site", Data: "b3RoZXI=" } }]);
  const existing = { ...NOTHING, config: new Map(configs.map((one) => [one.Spec.Name, one])) };
  const plan = copyPlan(SWARM, existing, { only: [], isHeld: true });
  const shown = plan.map(({ kind, name, action }) => `${kind} ${name} ${action}`);
  assert.deepEqual(shown.slice(0, 6), [
    "network shared make",
    "config site keep",
    "secret pass make",
    "secret vault make",
    "service web make",
    "service db make",
  ]);
  assert.deepEqual(plan[1]?.notes, ["is there with other data"]);
  assert.deepEqual(plan[0]?.body["Options"], {}, "Weft assigns its own tunnel numbers");
});

test("a network of the hosts keeps its configuration network, and not the settings from there", () => {
  const ConfigFrom = { Network: "settings" };
  const vlan = network("net2", "vlan", {
    Driver: "macvlan",
    Options: { parent: "eth0" },
    ConfigFrom,
  });
  const [first] = copyPlan(swarmWith({ networks: [vlan] }), NOTHING, { only: [], isHeld: true });
  const { Driver, Options, IPAM, ...body } = first?.body ?? {};
  assert.deepEqual([Driver, Options, IPAM], ["macvlan", undefined, undefined]);
  assert.deepEqual([first?.action, body["ConfigFrom"]], ["make", ConfigFrom]);
});

test("services in the hosts' own network stay there, and do not wait for each other", () => {
  const host = network("h1", "host", { Labels: { "com.docker.swarm.predefined": "true" } });
  const agent = (name: string) => {
    const { ID, Spec } = service(name);
    return {
      ID,
      Spec: { ...Spec, TaskTemplate: { ...Spec.TaskTemplate, Networks: [{ Target: "h1" }] } },
    };
  };
  const swarm = swarmWith({ networks: [host], services: [agent("logs"), agent("metrics")] });
  const [first, ...others] = copyPlan(swarm, NOTHING, { only: ["logs"], isHeld: true });
  const task = first?.body["TaskTemplate"] as { readonly Networks: unknown };
  assert.deepEqual([first?.name, task.Networks, others], ["logs", [{ Target: "host" }], []]);
  assert.deepEqual(groupsOf(swarm), []);
});

test("with one service, only what it refers to is copied", () => {
  const plan = copyPlan(SWARM, NOTHING, { only: ["web"], isHeld: true });
  assert.deepEqual(
    plan.map(({ name }) => name),
    ["shared", "pass", "web"],
  );
});

test("a service keeps its definition, but for what ends with the old Swarm", () => {
  const old = {
    ...service("web", VOLUME, {
      EndpointSpec: { Ports: [{ TargetPort: 80, Protocol: "tcp", PublishMode: "ingress" }] },
    }),
    Endpoint: { Ports: [{ TargetPort: 80, Protocol: "tcp", PublishedPort: 30_001 }] },
  };
  const template = old.Spec.TaskTemplate as Record<string, unknown>;
  template["Placement"] = { Constraints: ["node.id == b", "node.role==worker"] };
  const { spec, notes } = copiedService(decodeService(old), SWARM, true);
  assert.deepEqual(spec, {
    ...old.Spec,
    Labels: { "weft.hold": "true" },
    TaskTemplate: {
      ...template,
      Networks: [{ Target: "shared" }],
      Placement: { Constraints: ["node.hostname==host-b", "node.role==worker"] },
    },
    EndpointSpec: {
      Ports: [{ TargetPort: 80, Protocol: "tcp", PublishMode: "ingress", PublishedPort: 30_001 }],
    },
  });
  assert.deepEqual(notes, [
    "held",
    "node.id == b becomes node.hostname==host-b",
    "port 30001 is kept",
    "volume data stays on its host",
  ]);
});

test("a service with a cluster volume waits for it", () => {
  const Mounts = [{ Type: "cluster", Source: "disk", Target: "/data" }];
  const { notes } = copiedService(decodeService(service("db", { Mounts })), SWARM, false);
  assert.deepEqual(notes, ["waits until you create the cluster volume disk"]);
});

test("a volume is named once, and one without a name keeps a service nowhere", () => {
  const mount = (Target: string, Source?: string) => ({ Type: "volume", Target, Source });
  const notes = (...Mounts: readonly object[]) =>
    copiedService(decodeService(service("db", { Mounts })), SWARM, false).notes;
  assert.match(notes(mount("/a", "data"), mount("/b", "data"))[0] ?? "", /^volume data stays/);
  assert.deepEqual(notes(mount("/cache")), []);
});

test("the plan names a writable directory that its service may leave behind", () => {
  const notes = (mount: object, Constraints: readonly string[] = []) => {
    const Mounts = [{ Type: "bind", Source: "/srv/db", Target: "/data", ...mount }];
    const old = service("db", { Mounts }, { Mode: { Replicated: { Replicas: 1 } } });
    Object.assign(old.Spec.TaskTemplate, { Placement: { Constraints } });
    return copiedService(decodeService(old), SWARM, false).notes;
  };
  assert.match(notes({}).join(), /^\/srv\/db stays on .*: add a constraint/);
  assert.deepEqual(notes({}, ["node.hostname==host-b"]), []);
  assert.deepEqual(notes({ ReadOnly: true }), []);
  assert.deepEqual(notes({ Source: "/var/run/docker.sock" }), []);
});

test("references to secrets follow them", () => {
  const [web] = SWARM.services;
  const body = withIDs(web?.Spec.raw ?? {}, new Map([["s1", "new"]]));
  assert.match(JSON.stringify(body), /"SecretID":"new","SecretName":"pass"/);
});

test("services that share a network start together, and hosts with volumes and managers move last", () => {
  assert.deepEqual(groupsOf(SWARM), [["db", "odd", "web"]]);
  assert.deepEqual(
    hostOrder(SWARM).map(({ hostname }) => hostname),
    ["host-a", "host-b", "host-m"],
  );
});

test("a host that has left is not moved, and one that joined again is moved once", () => {
  const down = { Status: { State: "down" } };
  const nodes = [node("m", "manager"), node("a"), { ...node("a"), ID: "older", ...down }];
  const left = { ...node("gone"), ...down };
  const names = hostOrder(swarmWith({ nodes: [...nodes, left] })).map(({ hostname }) => hostname);
  assert.deepEqual(names, ["host-a", "host-m"]);
});

test("a volume stays on the host that had it last, also while that host is drained", () => {
  const task = (NodeID: string, CreatedAt: string, DesiredState: string) => ({
    ServiceID: "id-db",
    NodeID,
    CreatedAt,
    DesiredState,
  });
  const tasks = [
    task("b", "2026-01-02", "shutdown"),
    task("a", "2026-01-01", "shutdown"),
    task("", "2026-01-03", "running"),
  ];
  const db = decodeService(service("db", VOLUME));
  assert.deepEqual(hostsOf(db, swarmWith({ tasks })), ["host-b"]);
  const back = [...tasks, task("a", "2026-01-04", "running")];
  assert.deepEqual(hostsOf(db, swarmWith({ tasks: back })), ["host-a"]);
});

test("a service is kept on the host of its volume, unless a constraint does that already", () => {
  const constraintsOf = (Constraints: readonly string[], tasks = GIVEN.tasks) => {
    const db = service("db", VOLUME);
    const TaskTemplate = { ...db.Spec.TaskTemplate, Placement: { Constraints } };
    const copied = copiedService(
      decodeService({ ...db, Spec: { ...db.Spec, TaskTemplate } }),
      swarmWith({ tasks }),
      true,
    );
    return (copied.spec["TaskTemplate"] as { Placement?: { Constraints: readonly string[] } })
      .Placement?.Constraints;
  };
  assert.deepEqual(constraintsOf([]), ["node.hostname==host-b"]);
  assert.deepEqual(constraintsOf(["node.labels.rack==a"]), [
    "node.labels.rack==a",
    "node.hostname==host-b",
  ]);
  assert.deepEqual(constraintsOf(["node.hostname==host-b"]), ["node.hostname==host-b"]);
  assert.equal(constraintsOf([], [])?.length, 0, "a host that nobody knows");
});

test("an only task runs twice for a moment if it has clients and writes no files", () => {
  assert.equal(endsFirst(decodeService(service("db", VOLUME))), true);
  assert.equal(endsFirst(decodeService(service("web"))), false);
  const one = { Mode: { Replicated: { Replicas: 1 } } };
  const published = { ...one, EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort: 80 }] } };
  const shared = { Type: "bind", Source: "/mnt/nfs", Target: "/data" };
  assert.equal(endsFirst(decodeService(service("worker", {}, one))), true);
  assert.equal(endsFirst(decodeService(service("api", {}, published))), false);
  assert.equal(endsFirst(decodeService(service("files", { Mounts: [shared] }, published))), true);
  const readOnly = { Mounts: [{ ...shared, ReadOnly: true }] };
  assert.equal(endsFirst(decodeService(service("pages", readOnly, published))), false);
  const startFirst = { ...one, UpdateConfig: { Order: "start-first" } };
  assert.equal(endsFirst(decodeService(service("worker", {}, startFirst))), false);
});

test("a repeated copy names what has changed in the old Swarm since", () => {
  const body = (name: string) =>
    copyPlan(SWARM, NOTHING, { only: [name], isHeld: true }).at(-1)?.body;
  const here = {
    ...NOTHING,
    network: new Map([["shared", decodeNetwork(network("new", "shared"))]]),
    service: new Map([["web", decodeService({ Spec: body("web") })]]),
  };
  const notes = (swarm: SwarmSnapshot) =>
    copyPlan(swarm, here, { only: ["web"], isHeld: false }).at(-1)?.notes;
  assert.deepEqual(notes(SWARM), ["is there"]);
  const changed = service("web", { Image: "nginx:2" }, { Mode: { Replicated: { Replicas: 5 } } });
  assert.deepEqual(notes(swarmWith({ services: [changed] })), [
    "is there with another Mode.Replicated.Replicas, TaskTemplate.ContainerSpec.Image, TaskTemplate.ContainerSpec.Secrets",
  ]);
});

test("registries that may need a login are named", () => {
  const images = [
    "nginx",
    "me/app:1",
    "docker.io/a/b",
    "registry.local:5000/x",
    "ghcr.io/a/b@sha256:0",
  ];
  const services = images.map((Image, at) => service(`s${at}`, { Image }));
  assert.deepEqual(registriesOf(swarmWith({ services })), ["ghcr.io", "registry.local:5000"]);
});

test("a manager's address gets the default port", () => {
  assert.deepEqual(
    ["10.0.0.1", "10.0.0.1:99", "fd00::1", "[fd00::1]", "[fd00::1]:99", "n1"].map(managerAddress),
    ["10.0.0.1:2377", "10.0.0.1:99", "[fd00::1]:2377", "[fd00::1]:2377", "[fd00::1]:99", "n1:2377"],
  );
});

test("an SSH address becomes arguments, and nothing in it an option", () => {
  assert.deepEqual(sshArguments("ssh://root@n1:2222"), [
    ...["-l", "root", "-p", "2222", "--", "n1", "docker", "system", "dial-stdio"],
  ]);
  for (const text of ["ssh://-oProxyCommand=x@n1", "ssh://", "ssh://a b", "ssh://-x"]) {
    assert.throws(() => sshArguments(text), /is not as ssh:\/\/root@n1/, text);
  }
});
