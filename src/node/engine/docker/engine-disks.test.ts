import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { decodeInfo } from "../../../shared/docker/engine-objects.ts";
import { dataDirectoriesOf, disksOf } from "./engine-disks.ts";

test("containerd's directory counts if it has the images and is outside of data-root", async (t) => {
  const directory = mkdtempSync(join(tmpdir(), "weft-disks-"));
  t.after(() => rmSync(directory, { recursive: true }));
  const config = join(directory, "config.toml");
  const found = (info: object) =>
    dataDirectoriesOf(decodeInfo({ DockerRootDir: "/data", ...info }), config);
  const DriverStatus = [["driver-type", "io.containerd.snapshotter.v1"]];
  const Containerd = { Address: "/var/run/docker/containerd/containerd.sock" };
  assert.deepEqual(await found({}), ["/data"]);
  assert.deepEqual(await found({ DriverStatus, Containerd }), ["/data"]);
  assert.deepEqual(await found({ DriverStatus }), ["/data", "/var/lib/containerd"]);
  writeFileSync(config, '#root = "/a"\n[plugins.x]\n  root = "/b"\n');
  assert.deepEqual(await found({ DriverStatus }), ["/data", "/var/lib/containerd"]);
  writeFileSync(config, "version = 3\nroot = '/srv/images' # large\n");
  assert.deepEqual(await found({ DriverStatus }), ["/data", "/srv/images"]);
});

test("a file system is listed once", async () => {
  const { dirname } = import.meta;
  const disks = await disksOf([join(dirname, "missing"), dirname, join(dirname, "..")]);
  assert.deepEqual(
    disks.map(({ path }) => path),
    [dirname],
  );
});
