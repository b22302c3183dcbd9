import assert from "node:assert/strict";
import { it } from "node:test";
import type { Privileges } from "../../../shared/cluster/objects.ts";
import type { ContainerConfig } from "../engine.ts";
import { type CreatingHost, createBody, inOrder } from "./container-create.ts";

const PLAIN: ContainerConfig = {
  name: "web.1.abc",
  taskID: "abc",
  image: "nginx:latest",
  labels: { colour: "blue" },
  env: [],
  mounts: [],
  stopGraceMs: 10_000,
};

it("a plain task asks for nothing that its spec does not have", () => {
  assert.deepEqual(createBody(PLAIN), {
    Image: "nginx:latest",
    Labels: { colour: "blue", "weft.task.id": "abc", "com.docker.swarm.task.name": PLAIN.name },
    Env: [],
    StopTimeout: 10,
    HostConfig: {
      RestartPolicy: { Name: "no" },
      Isolation: "default",
      PortBindings: {},
      Ulimits: [],
      Mounts: [],
    },
  });
});

it("log options without a driver are for the Engine's default one, as in a stack file", () => {
  const options = { "max-size": "10m", "max-file": "3" };
  const body = createBody({ ...PLAIN, logDriver: { options } });
  const { LogConfig } = body["HostConfig"] as Record<string, unknown>;
  assert.deepEqual(LogConfig, { Type: "", Config: options });
});

it("a task on a Weft network has the address that the manager gave", () => {
  const body = createBody({ ...PLAIN, networks: [{ name: "ingress", addresses: ["10.0.0.9"] }] });
  assert.deepEqual(body["NetworkingConfig"], {
    EndpointsConfig: { ingress: { IPAMConfig: { IPv4Address: "10.0.0.9" } } },
  });
  assert.equal((body["HostConfig"] as Record<string, unknown>)["NetworkMode"], "ingress");
});

it("no user label hides the task of a container", () => {
  const body = createBody({ ...PLAIN, labels: { "weft.task.id": "other" } });
  assert.deepEqual(body["Labels"], {
    "weft.task.id": "abc",
    "com.docker.swarm.task.name": PLAIN.name,
  });
});

it("options of mounts are spelled as Docker spells them, users' own keys are not touched", () => {
  const volumeOptions = {
    noCopy: true,
    labels: { colour: "blue" },
    driverConfig: { name: "nfs", options: { addr: "lan" } },
  };
  const mounts = [{ type: "volume", source: "data", target: "/d", volumeOptions }] as const;
  const { Mounts } = createBody({ ...PLAIN, mounts })["HostConfig"] as { Mounts: unknown };
  assert.deepEqual(Mounts, [
    {
      Type: "volume",
      Source: "data",
      Target: "/d",
      VolumeOptions: {
        NoCopy: true,
        Labels: { colour: "blue" },
        DriverConfig: { Name: "nfs", Options: { addr: "lan" } },
      },
    },
  ]);
});

it("a service's swap limit is beside its memory limit, the Engine's includes it", () => {
  const limitsOf = (init: Partial<ContainerConfig>) => {
    const { HostConfig } = createBody({ ...PLAIN, ...init });
    const { MemorySwap, MemorySwappiness } = HostConfig as Record<string, unknown>;
    return [MemorySwap, MemorySwappiness];
  };
  const limits = { memoryBytes: 100 };
  assert.deepEqual(limitsOf({ limits, swapBytes: 0, memorySwappiness: 0 }), [100, 0]);
  assert.deepEqual(limitsOf({ limits, swapBytes: 50, memorySwappiness: 60 }), [150, 60]);
  assert.deepEqual(limitsOf({ limits, swapBytes: -1, memorySwappiness: -1 }), [-1, undefined]);
  assert.deepEqual(limitsOf({ limits }), [undefined, undefined]);
  assert.deepEqual(limitsOf({ swapBytes: 50 }), [undefined, undefined]);
});

it("a part of an image is mounted where its subpath is given", () => {
  const imageOptions = { subpath: "etc" };
  const mounts = [{ type: "image", source: "busybox", target: "/i", imageOptions }] as const;
  const { Mounts } = createBody({ ...PLAIN, mounts })["HostConfig"] as { Mounts: unknown };
  const ImageOptions = { Subpath: "etc" };
  assert.deepEqual(Mounts, [{ Type: "image", Source: "busybox", Target: "/i", ImageOptions }]);
});

it("a task that mounts Docker's socket reaches the cluster's API", () => {
  const sourcesOf = (config: Partial<ContainerConfig>, sockets: CreatingHost = {}) => {
    const sources = ["/var/run/docker.sock", "/run/docker.sock", "/srv/docker.sock"];
    const target = "/var/run/docker.sock";
    const mounts = sources.map(
      (source) => ({ type: "bind", source, target, readOnly: true }) as const,
    );
    const { HostConfig } = createBody({ ...PLAIN, mounts, ...config }, sockets);
    const { Mounts } = HostConfig as { Mounts: readonly { Source: string; ReadOnly: boolean }[] };
    assert.ok(Mounts.every(({ ReadOnly }) => ReadOnly));
    return Mounts.map(({ Source }) => Source);
  };
  const cluster = "/run/weft.sock";
  const engine = ["/var/run/docker.sock", "/run/docker.sock", "/srv/docker.sock"];
  assert.deepEqual(sourcesOf({}, { cluster }), [cluster, cluster, "/srv/docker.sock"]);
  assert.deepEqual(sourcesOf({ engineSocket: true }, { cluster }), engine);
  const moved = "/run/docker-engine.sock";
  const isMoved = sourcesOf({ engineSocket: true }, { cluster, engine: moved });
  assert.deepEqual(isMoved, [moved, moved, "/srv/docker.sock"]);
  assert.deepEqual(sourcesOf({}), engine);
});

it("every spelling of Docker's socket reaches the cluster's API", () => {
  const cluster = "/run/weft.sock";
  for (const source of [
    "//var/run/docker.sock",
    "/run/docker.sock/",
    "/var/lib/../run/./docker.sock",
  ]) {
    const mounts = [{ type: "bind", source, target: "/api" }] as const;
    const { HostConfig } = createBody({ ...PLAIN, mounts }, { cluster });
    assert.partialDeepStrictEqual(HostConfig, { Mounts: [{ Source: cluster }] }, source);
  }
});

it("the OOM score is the container's own", () => {
  const { OomScoreAdj } = createBody({ ...PLAIN, oomScoreAdj: -500 })["HostConfig"] as {
    OomScoreAdj: unknown;
  };
  assert.equal(OomScoreAdj, -500);
});

it("security options have the form of `docker run`", () => {
  const optionsOf = (privileges: Privileges) =>
    (createBody({ ...PLAIN, privileges })["HostConfig"] as Record<string, unknown>)["SecurityOpt"];
  assert.deepEqual(optionsOf({ seccomp: { mode: "default" }, appArmor: { mode: "default" } }), []);
  assert.deepEqual(
    optionsOf({
      seLinuxContext: { user: "u", level: "s0:c1" },
      seccomp: { mode: "custom", profile: Buffer.from('{"a":1}').toString("base64") },
      appArmor: { mode: "disabled" },
      noNewPrivileges: true,
    }),
    [
      "label=user:u",
      "label=level:s0:c1",
      'seccomp={"a":1}',
      "apparmor=unconfined",
      "no-new-privileges=true",
    ],
  );
  assert.deepEqual(
    optionsOf({ seLinuxContext: { disable: true, user: "u" }, seccomp: { mode: "unconfined" } }),
    ["label=disable", "seccomp=unconfined"],
  );
  assert.deepEqual(optionsOf({ credentialSpec: { file: "a.json" } }), [
    "credentialspec=file://a.json",
  ]);
});

it("`eth0` is the interface that Docker Swarm names so, and the mesh's has another name if necessary", () => {
  const mesh = { name: "ingress", addresses: ["10.255.0.6"], isMesh: true } as const;
  const of = (name: string) => ({ name, addresses: name === "lan" ? [] : ["10.0.1.2"] });
  const order = (names: readonly string[], internal = "") =>
    inOrder([...names.map(of), mesh], (name) => name === internal).map(
      ({ name, interfacePrefix = "eth" }) => `${name} ${interfacePrefix}`,
    );
  assert.deepEqual(order(["shop"]), ["ingress eth", "shop eth"]);
  assert.deepEqual(order(["shop", "db"]), ["ingress ethmesh", "db eth", "shop eth"]);
  assert.deepEqual(order(["db"], "db"), ["ingress eth", "db eth"]);
  assert.deepEqual(order(["lan"]), ["ingress ethmesh", "lan eth"]);
});
