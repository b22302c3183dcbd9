import assert from "node:assert/strict";
import { test } from "node:test";
import { localVolumesOf } from "./engine-volumes.ts";

test("only named volumes on the host's own disks are local", () => {
  const Volumes = [
    { Name: "shop_data", Driver: "local", Options: null },
    { Name: "disk", Driver: "local", Options: { type: "none", o: "bind", device: "/srv" } },
    { Name: "nfs", Driver: "local", Options: { type: "nfs", o: "addr=10.0.0.9", device: ":/x" } },
    { Name: "cloud", Driver: "rexray/ebs:latest" },
    { Name: "0f".repeat(32), Driver: "local" },
  ];
  assert.deepEqual(localVolumesOf({ Volumes }), ["disk", "shop_data"]);
  assert.deepEqual(localVolumesOf({ Volumes: null }), []);
});
