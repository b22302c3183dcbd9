/**
 * Cluster volumes with a CSI plugin that the Engines run as a managed plugin. Its storage is a directory that all hosts
 * share. Docker's CLI needs an Engine with API 1.42 or newer.
 */
import assert from "node:assert/strict";
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import { REPOSITORY } from "../../../src/lab/directories.ts";
import type { Host } from "../../../src/lab/host.ts";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { until } from "../../../src/lab/until.ts";
import { Swarm } from "../../support/swarm.ts";

const PROGRAM = fileURLToPath(
  new URL("../../../src/shared/plugins/testing/csi-plugin-main.ts", import.meta.url),
);
/** `sleep` ignores SIGTERM, so each stop would take ten seconds. */
const SLEEP = ["--stop-signal", "SIGKILL", "busybox", "sleep", "100000"];

describe("cluster volumes", { skip: (await labUnavailable()) ?? false }, () => {
  const storage = mkdtempSync(join(tmpdir(), "weft-storage-"));
  let swarm: Swarm;

  const docker = (...args: readonly string[]) => swarm.docker(...args);
  const statusOf = (name: string) =>
    docker("volume", "inspect", "--format", "{{json .ClusterVolume.PublishStatus}}", name);

  before(async () => {
    swarm = await Swarm.create({ hosts: 2, clients: 0, images: ["busybox"], releases: ["trixie"] });
    for (const host of swarm.hosts) await installPlugin(host, storage);
    const format = "{{range .Description.CSIInfo}}{{.NodeID}}{{end}}";
    for (const { name } of swarm.hosts) {
      await until(
        async () => (await docker("node", "inspect", "--format", format, name)) === name,
        {
          what: `the plugin on ${name}`,
          timeoutMs: 60_000,
        },
      );
    }
  });
  after(async () => {
    await swarm?.[Symbol.asyncDispose]();
    rmSync(storage, { recursive: true, force: true });
  });

  it("follow their service to another node, with their data", async () => {
    await docker("volume", "create", "--driver", "csi", "--type", "mount", "data");
    await until(async () => readdirSync(storage).includes("vol-data"), { what: "the storage" });
    const mount = "type=cluster,source=data,target=/data";
    const create = ["service", "create", "--detach", "--no-resolve-image", "--name", "db"];
    await docker(...create, "--constraint", "node.hostname==n1", "--mount", mount, ...SLEEP);
    const [first] = await swarm.converged("db");
    assert.ok(first);
    await first.host.engineOk(["exec", first.containerID, "sh", "-c", "echo one >/data/file"]);
    const move = ["--constraint-rm", "node.hostname==n1", "--constraint-add", "node.hostname==n2"];
    await docker("service", "update", "--detach", ...move, "db");
    const isMoved = async () => {
      const running = await swarm.converged("db");
      return running[0]?.host.name === "n2";
    };
    await until(isMoved, { what: "the service on n2", timeoutMs: 90_000 });
    const [second] = await swarm.converged("db");
    assert.ok(second);
    const read = await second.host.engineOk(["exec", second.containerID, "cat", "/data/file"]);
    assert.equal(read, "one\n");
    assert.match(await statusOf("data"), /^\[\{"NodeID":"\w+","State":"published"/);
  });

  it("are taken over from a node that has been down for a minute", async () => {
    await docker("service", "update", "--detach", "--constraint-rm", "node.hostname==n2", "db");
    await swarm.converged("db");
    const [task] = await swarm.running("db");
    assert.equal(task?.host.name, "n2");
    await swarm.host(2).crash();
    const isMoved = async () => (await swarm.running("db"))[0]?.host.name === "n1";
    await until(isMoved, { what: "the service on n1", timeoutMs: 150_000 });
    const [moved] = await swarm.converged("db");
    assert.ok(moved);
    const read = await moved.host.engineOk(["exec", moved.containerID, "cat", "/data/file"]);
    assert.equal(read, "one\n");
  });

  it("are removed with their storage after their tasks", async () => {
    assert.match(await swarm.refused("volume", "rm", "data"), /volume is still in use/);
    await docker("volume", "update", "--availability", "drain", "data");
    await until(async () => (await statusOf("data")) === "null", {
      what: "the volume to be free",
      timeoutMs: 60_000,
    });
    await docker("volume", "rm", "data");
    await until(async () => readdirSync(storage).length === 0, { what: "no storage" });
    assert.equal(await docker("volume", "ls", "--cluster", "--quiet"), "");
  });
});

/** Makes a plugin of this machine's own files. */
async function installPlugin(host: Host, storage: string): Promise<void> {
  const inside = join("/opt", `csi-${host.name}`);
  const root = `${inside}/rootfs`;
  const made = ["usr", "tmp", "storage", "run/docker/plugins", "data/published", "data/staged"];
  await host.execOk(["mkdir", "-p", ...made.map((path) => `${root}/${path}`)]);
  await host.execOk(["mkdir", "-p", `${root}${REPOSITORY}`]);
  for (const name of ["bin", "lib", "lib64"]) {
    await host.execOk(["ln", "-s", `usr/${name}`, `${root}/${name}`]);
  }
  const bind = (source: string, destination: string, options: readonly string[]) => ({
    Name: destination,
    Source: source,
    Destination: destination,
    Type: "bind",
    Options: ["rbind", ...options],
  });
  const config = {
    Entrypoint: [process.execPath, "--no-warnings", PROGRAM, host.name],
    Interface: { Types: ["docker.csicontroller/1.0", "docker.csinode/1.0"], Socket: "csi.sock" },
    Network: { Type: "none" },
    Linux: { Capabilities: ["CAP_SYS_ADMIN"] },
    PropagatedMount: "/data/published",
    Mounts: [
      bind("/usr", "/usr", ["ro"]),
      bind(REPOSITORY, REPOSITORY, ["ro"]),
      bind(storage, "/storage", ["rw"]),
    ],
  };
  writeFileSync(host.path(`${inside}/config.json`), JSON.stringify(config));
  await host.engineOk(["plugin", "create", "csi", inside]);
  await host.engineOk(["plugin", "enable", "csi"]);
}
