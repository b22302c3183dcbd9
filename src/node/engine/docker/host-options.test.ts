import assert from "node:assert/strict";
import { it } from "node:test";
import { recordOf } from "../../../base/data/decode.ts";
import { containerOptionsOf } from "../../../shared/cluster/tasks/container-labels.ts";
import { createBody } from "./container-create.ts";
import { hostOptionsOf } from "./host-options.ts";

it("container options reach the Engine as from docker run, after the spec's own privileges", () => {
  const options = containerOptionsOf({
    labels: {
      "weft.container.devices": "/dev/a:/dev/b:r vendor.com/fpga=0",
      "weft.container.gpus": "all",
      "weft.container.privileged": "true",
      "weft.container.security-opt": "systempaths=unconfined apparmor=mine",
      "weft.container.shm-size": "1k",
      "weft.container.ipc": "shareable",
      "weft.container.pid": "host",
    },
  });
  assert.ok(options);
  const plain = {
    name: "",
    taskID: "",
    image: "",
    labels: {},
    env: [],
    mounts: [],
    stopGraceMs: 0,
  };
  const body = createBody({ ...plain, options, privileges: { appArmor: { mode: "disabled" } } });
  assert.deepEqual(body["HostConfig"], {
    ...recordOf(createBody(plain)["HostConfig"]),
    Devices: [{ PathOnHost: "/dev/a", PathInContainer: "/dev/b", CgroupPermissions: "r" }],
    DeviceRequests: [
      { Driver: "", Count: -1, DeviceIDs: [], Capabilities: [["gpu"]], Options: {} },
      { Driver: "cdi", DeviceIDs: ["vendor.com/fpga=0"] },
    ],
    Privileged: true,
    SecurityOpt: ["apparmor=unconfined", "apparmor=mine"],
    MaskedPaths: [],
    ReadonlyPaths: [],
    ShmSize: 1024,
    IpcMode: "shareable",
    PidMode: "host",
  });
});

it("a short name of another container passes for no beginning of an ID", () => {
  const modesOf = (name: string) => {
    const { IpcMode, PidMode } = hostOptionsOf({
      ipc: `container:${name}`,
      pid: `container:${name}`,
    });
    return [IpcMode, PidMode];
  };
  assert.deepEqual(modesOf("db"), ["container:/db", "container:/db"]);
  for (const name of ["vpn", "db47db47db47"])
    assert.deepEqual(modesOf(name), [`container:${name}`, `container:${name}`]);
});
