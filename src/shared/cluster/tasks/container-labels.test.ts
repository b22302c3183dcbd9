import assert from "node:assert/strict";
import { describe, it } from "node:test";
import * as fc from "fast-check";
import { plainOf } from "../labels/label.ts";
import {
  containerLabelProblems,
  misplacedLabels,
  serviceLabelProblems,
} from "../labels/label-problems.ts";
import { labelsOn } from "../labels/label-table.ts";
import { makeService } from "../testing/factories.ts";
import { type ContainerOptions, containerOptionsOf } from "./container-labels.ts";

const labelled = (option: string, value: string) => ({
  labels: { [`weft.container.${option}`]: value },
});
const path = (onHost: string, inContainer: string, permissions: string) =>
  ({ kind: "path", onHost, inContainer, permissions }) as const;
const GPU = { driver: "", count: 0, deviceIDs: [], capabilities: ["gpu"], options: {} };
const PROFILE = '{ "defaultAction": "SCMP_ACT_ALLOW",\n "value": 18446744073709551615 }';

describe("a container label", () => {
  const valid: readonly (readonly [string, string, ContainerOptions | undefined])[] = [
    ["devices", "/dev/a", { devices: [path("/dev/a", "/dev/a", "rwm")] }],
    ["devices", "/dev/a:wr", { devices: [path("/dev/a", "/dev/a", "wr")] }],
    ["devices", "/dev/a:/b", { devices: [path("/dev/a", "/b", "rwm")] }],
    [
      "devices",
      " /dev/a:/b:r\nnvidia.com/gpu=0:1\n",
      { devices: [path("/dev/a", "/b", "r"), { kind: "cdi", name: "nvidia.com/gpu=0:1" }] },
    ],
    ["devices", " ", undefined],
    ["gpus", "all", { gpus: [{ ...GPU, count: -1 }] }],
    [
      "gpus",
      "2 driver=x",
      {
        gpus: [
          { ...GPU, count: 2 },
          { ...GPU, count: 1, driver: "x" },
        ],
      },
    ],
    ["gpus", '"device=0,2"', { gpus: [{ ...GPU, deviceIDs: ["0", "2"] }] }],
    [
      "gpus",
      'count=3,"capabilities=compute,video","options=a=1,""b=2,3"""',
      {
        gpus: [
          {
            ...GPU,
            count: 3,
            capabilities: ["compute", "video", "gpu"],
            options: { a: "1", b: "2,3" },
          },
        ],
      },
    ],
    ["privileged", "true", { privileged: true }],
    ["privileged", "false", undefined],
    [
      "security-opt",
      "no-new-privileges label:level:s0:c1,c2 seccomp:unconfined",
      { securityOpts: ["no-new-privileges=true", "label=level:s0:c1,c2", "seccomp=unconfined"] },
    ],
    [
      "security-opt",
      `no-new-privileges:false seccomp=${PROFILE}\n`,
      { securityOpts: ["no-new-privileges=false", `seccomp=${PROFILE}`] },
    ],
    ["shm-size", "4096", { shmBytes: 4096 }],
    ["shm-size", "2mb", { shmBytes: 2 * 1024 ** 2 }],
    ["shm-size", "1.5 GiB", { shmBytes: 1.5 * 1024 ** 3 }],
    ["shm-size", "0", undefined],
    ["ipc", "shareable", { ipc: "shareable" }],
    ["pid", "container:my-db_1", { pid: "container:my-db_1" }],
  ];
  for (const [option, value, expected] of valid) {
    it(`${option}=${JSON.stringify(value)} is read as docker run reads it`, () => {
      assert.deepEqual(containerLabelProblems(labelled(option, value)), []);
      assert.deepEqual(containerOptionsOf(labelled(option, value)), expected);
    });
  }

  const wrong: readonly (readonly [string, string, RegExp])[] = [
    ["devices", "/dev/a,/dev/b", /Separate values with spaces\. Example: \/dev\/dri /],
    ["devices", "/dev/a, /dev/b", /Separate values with spaces/],
    ["devices", "/dev/a ttyUSB0", /"ttyUSB0" is neither/],
    ["devices", "/dev/a:b", /is neither/],
    ["devices", "/dev/a:/b:r:w", /is neither/],
    ["devices", "/dev/a:/b:ro", /other permissions/],
    ["devices", "/dev/a:/b:rr", /other permissions/],
    ["gpus", "device=0,1", /needs quotes/],
    ["gpus", 'device="0,1"', /misplaced quote/],
    ["gpus", "1,count=2", /twice/],
    ["gpus", "device=", /empty name/],
    ["gpus", "devices=0", /"devices" is none of/],
    ["gpus", "true", /neither all nor a number/],
    ["privileged", "yes", /neither true nor false/],
    ["security-opt", "seccomp=./profile.json", /file on the client/],
    ["security-opt", "seccomp={} apparmor=x", /not the last value/],
    ["security-opt", "apparmor=a,seccomp=unconfined", /Separate values with spaces/],
    ["security-opt", "no-new-privileges=", /neither true nor false/],
    ["security-opt", "label=off", /has none of/],
    ["security-opt", "selinux=off", /is none of/],
    ["shm-size", "-1", /not a size/],
    ["shm-size", "9000p", /not a size/],
    ["ipc", "service:db", /other nodes/],
    ["pid", "private", /none of host, container:NAME/],
    ["pid", "container:", /none of/],
    ["gpu", "all", /^unknown container label .* mean weft\.container\.gpus\?/],
    ["shm_size", "1g", /write weft\.container\.shm-size$/],
    ["device", "/dev/a", /write weft\.container\.devices$/],
  ];
  for (const [option, value, expected] of wrong) {
    it(`${option}=${value} is a mistake, and has no effect if it is stored`, () => {
      const mistakes = containerLabelProblems(labelled(option, value));
      assert.equal(mistakes.length, 1);
      assert.match(mistakes.join(), expected);
      assert.equal(containerOptionsOf(labelled(option, value)), undefined);
    });
  }

  it("has a valid example", () => {
    for (const { name, example } of labelsOn("container")) {
      assert.ok(containerOptionsOf({ labels: { [name]: example } }), name);
    }
  });

  it("is a mistake if it sizes a /dev/shm that the Engine does not make", () => {
    const { labels } = labelled("shm-size", "1g");
    const mounts = [{ type: "tmpfs", target: "/dev/shm" }] as const;
    assert.match(containerLabelProblems({ labels, mounts }).join(), /a mount at \/dev\/shm/);
    const withIPC = (mode: string) =>
      containerLabelProblems({ labels: { ...labels, "weft.container.ipc": mode } });
    assert.match(withIPC("host").join(), /no effect with weft\.container\.ipc=host/);
    assert.deepEqual(withIPC("shareable"), []);
  });

  it("is refused on other objects, and users' own labels are not", () => {
    const { spec } = makeService({});
    const labels = { "weft.container.pid": "host", "weft-container-id": "7" };
    assert.match(
      serviceLabelProblems({ ...spec, labels }).join(),
      /^label weft\.container\.pid has no effect on services: [^,]*, with --container-label[^,]*$/,
    );
    assert.equal(misplacedLabels("nodes", labels).length, 1);
    const taskTemplate = { containerSpec: { image: "a", labels }, forceUpdate: 0 };
    assert.deepEqual(serviceLabelProblems({ ...spec, taskTemplate }), []);
  });

  it("with any value is either read or named as a mistake", async () => {
    const parts = [
      ...'/:=,"{} \n0a'.split(""),
      "/dev/a",
      "rw",
      "device",
      "options",
      "seccomp",
      "label",
    ];
    const values = fc.array(fc.constantFrom(...parts)).map((some) => some.join(""));
    await fc.assert(
      fc.property(fc.constantFrom(...labelsOn("container")), values, ({ name }, value) => {
        const container = { labels: { [name]: value } };
        const isRead = containerOptionsOf(container) !== undefined;
        const isDefault = /^[\s0]*$/.test(plainOf(value));
        assert.ok(isDefault || isRead !== containerLabelProblems(container).length > 0);
      }),
      { numRuns: 1_000 },
    );
  });
});
