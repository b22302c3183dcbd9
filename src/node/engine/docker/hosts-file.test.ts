import assert from "node:assert/strict";
import { it } from "node:test";
import type { ContainerConfig, ContainerNetwork } from "../engine.ts";
import { hostsFile, needsHostsFile } from "./hosts-file.ts";

const MESH: ContainerNetwork = { name: "ingress", addresses: ["10.255.0.6"], isMesh: true };
const APP: ContainerNetwork = { name: "app", addresses: ["10.0.1.3", "fd77::3"] };
const CONFIG: ContainerConfig = {
  name: "db.1.t1",
  taskID: "t1",
  image: "db",
  labels: {},
  env: [],
  mounts: [],
  stopGraceMs: 10_000,
  networks: [MESH, APP],
};

const linesOf = (config: ContainerConfig, hostname: string, hostGateway?: string) =>
  hostsFile(config, { hostname, hostGateway }).split("\n");

it("a task's name has the addresses that its peers reach, and not the mesh's", () => {
  const lines = linesOf(CONFIG, "0a1b2c3d4e5f");
  assert.deepEqual(
    lines.filter((line) => line.includes("0a1b2c3d4e5f")),
    ["10.0.1.3\t0a1b2c3d4e5f", "fd77::3\t0a1b2c3d4e5f"],
  );
  assert.ok(lines.includes("127.0.0.1\tlocalhost"));
  assert.ok(lines.some((line) => line.startsWith("::1\tlocalhost ")));
});

it("a name with a domain is also known without it", () => {
  assert.ok(linesOf(CONFIG, "db.example.com").includes("10.0.1.3\tdb.example.com db"));
});

it("users' entries have priority over the task's name, and `host-gateway` becomes an address", () => {
  const extraHosts = ["host.docker.internal:host-gateway", "db:192.0.2.7", "six:2001:db8::1"];
  const lines = linesOf({ ...CONFIG, extraHosts }, "db", "172.17.0.1");
  const start = lines.indexOf("172.17.0.1\thost.docker.internal");
  assert.deepEqual(lines.slice(start + 1), [
    ...["192.0.2.7\tdb", "2001:db8::1\tsix", "10.0.1.3\tdb", "fd77::3\tdb", ""],
  ]);
});

it("a container without IPv6 has no IPv6 address for localhost", () => {
  const sysctls = { "net.ipv6.conf.all.disable_ipv6": "1" };
  const lines = linesOf({ ...CONFIG, sysctls, networks: [MESH] }, "db");
  assert.deepEqual(lines, ["127.0.0.1\tlocalhost", ""]);
});

it("the Engine's file is enough in one network, and a user's own file has priority", () => {
  assert.equal(needsHostsFile(CONFIG), true);
  assert.equal(needsHostsFile({ ...CONFIG, networks: [APP] }), false);
  assert.equal(needsHostsFile({ ...CONFIG, networks: [MESH] }), false);
  const mounts = [{ type: "bind", source: "/srv/hosts", target: "/etc//hosts" }] as const;
  assert.equal(needsHostsFile({ ...CONFIG, mounts }), false);
});
