import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, renameSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { localVolumesOf, volumeDiskOf } from "./engine-volumes.ts";

test("only named volumes in the host's own disks or memory are local", () => {
  const Volumes = [
    { Name: "shop_data", Driver: "local", Options: null, Mountpoint: "/volumes/shop_data/_data" },
    {
      Name: "block",
      Driver: "local",
      Options: { device: "/dev/sdb" },
      Mountpoint: "/volumes/block/_data",
    },
    { Name: "disk", Driver: "local", Options: { type: "none", o: "bind", device: "/srv" } },
    { Name: "nfs", Driver: "local", Options: { type: "nfs", o: "addr=10.0.0.9", device: ":/x" } },
    {
      Name: "odd",
      Driver: "local",
      Options: { type: "none", o: "rw,rbind", device: "//srv/a:/b" },
    },
    { Name: "cifs", Driver: "local", Options: { type: "cifs", device: "//nas/x" } },
    { Name: "gluster", Driver: "local", Options: { type: "glusterfs", device: "nas:x" } },
    { Name: "ram", Driver: "local", Options: { type: "tmpfs", device: "tmpfs" } },
    { Name: "cloud", Driver: "rexray/ebs:latest" },
    { Name: "0f".repeat(32), Driver: "local" },
  ];
  assert.deepEqual(localVolumesOf({ Volumes }), {
    localVolumes: ["block", "disk", "odd", "ram", "shop_data"],
    memoryVolumes: ["ram"],
    // The directory of a volume on a block device is empty while no container mounts it.
    paths: new Map([
      ["shop_data", { path: "/volumes/shop_data/_data", isBound: false }],
      ["disk", { path: "/srv", isBound: true }],
      ["odd", { path: "//srv/a:/b", isBound: true }],
    ]),
  });
  assert.deepEqual(localVolumesOf({ Volumes: null }), { localVolumes: [], paths: new Map() });
});

test("the volumes' disk keeps its identity when a volume is made, and another directory has its own", async (t) => {
  const root = mkdtempSync(join(tmpdir(), "weft-data-root-"));
  t.after(() => rmSync(root, { recursive: true }));
  const volumes = join(root, "volumes");
  mkdirSync(volumes);
  const disk = await volumeDiskOf(root);
  mkdirSync(join(volumes, "data"));
  assert.equal(await volumeDiskOf(root), disk);
  renameSync(volumes, join(root, "unmounted"));
  mkdirSync(volumes);
  assert.notEqual(await volumeDiskOf(root), disk);
});
