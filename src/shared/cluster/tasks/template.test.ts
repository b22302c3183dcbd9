import assert from "node:assert/strict";
import { it } from "node:test";
import type { ContainerSpec, Task } from "../objects.ts";
import { makeTask, makeTaskSpec, type TaskInit } from "../testing/factories.ts";
import { checkTemplates, expandHostname, expandTemplates } from "./template.ts";

const NODE = {
  nodeID: "node-1",
  hostname: "n1",
  platform: { architecture: "x86_64", os: "linux" },
};

function taskWith(spec: Partial<ContainerSpec>, overrides: TaskInit = {}): Task {
  return makeTask({
    id: "t1",
    serviceID: "service-1",
    spec: makeTaskSpec({ containerSpec: { image: "nginx", ...spec } }),
    serviceAnnotations: { name: "web", labels: { tier: "front", "com.example.zone": "a" } },
    ...overrides,
  });
}

const ROWS = [
  ["{{.Node.Hostname}}-{{.Task.Slot}}", "n1-1"],
  ["{{ .Service.Name }}/{{.Service.ID}}", "web/service-1"],
  ["{{.Task.Name}} {{.Task.ID}}", "web.1.t1 t1"],
  ["{{.Node.ID}} {{.Node.Platform.OS}}/{{.Node.Platform.Architecture}}", "node-1 linux/x86_64"],
  ["{{.Service.Labels.tier}}", "front"],
  ['{{index .Service.Labels "com.example.zone"}}', "a"],
  ['[{{index .Service.Labels "none"}}]', "[]"],
  ["{{.Service.Labels}}", "map[com.example.zone:a tier:front]"],
  ['{{if eq .Task.Slot "1"}}primary{{else}}replica{{end}}', "primary"],
  ['{{"{{.Level}}"}}', "{{.Level}}"],
  ["[{{.Service.Labels.none}}]", "[]"],
  ["no placeholder { } at all", "no placeholder { } at all"],
] as const;

for (const [text, expected] of ROWS) {
  it(`fills in ${text}`, () => {
    assert.equal(expandTemplates(taskWith({ hostname: text }), NODE).hostname, expected);
  });
}

it("values of the environment and both ends of mounts are filled in, names and the rest are not", () => {
  const text = "{{.Task.Slot}}";
  const volumeOptions = {
    noCopy: true,
    labels: { slot: text },
    driverConfig: { name: "local", options: { device: `:/export/${text}` } },
  };
  const spec = expandTemplates(
    taskWith({
      env: [`SLOT=${text}`, `${text}=x`, "PLAIN"],
      mounts: [{ type: "volume", source: `data-${text}`, target: `/data/${text}`, volumeOptions }],
      args: [text],
    }),
    NODE,
  );
  assert.deepEqual(spec.env, ["SLOT=1", `${text}=x`, "PLAIN"]);
  const [mount] = spec.mounts ?? [];
  assert.deepEqual([mount?.source, mount?.target], ["data-1", "/data/1"]);
  assert.deepEqual(mount?.volumeOptions, {
    noCopy: true,
    labels: { slot: "1" },
    driverConfig: { name: "local", options: { device: ":/export/1" } },
  });
  assert.deepEqual(spec.args, [text]);
});

it("the slot of a global service's task is its node", () => {
  const { slot: _slot, ...globalTask } = taskWith({ hostname: "{{.Task.Slot}}" });
  assert.equal(expandTemplates(globalTask as Task, NODE).hostname, "node-1");
});

it("a wrong template is refused with Docker's text, before and after there is a task", () => {
  const field = "can't evaluate field Foo in type \\*template.Context";
  const refusals = [
    [{ env: ["X={{.Foo}}"] }, `env failed: expanding env "X={{.Foo}}": .*: ${field}$`],
    [{ hostname: "{{.Foo}}" }, `hostname failed: template: expansion:1:2: .* at <.Foo>: ${field}$`],
    [{ hostname: "{{.Foo}" }, "hostname failed: template: expansion:1: bad character U.007D '}'$"],
    [
      { env: ["X={{.Task.ID}}{{.Task"] },
      'env failed: .*{{.Task": template: expansion:1: unclosed action$',
    ],
    [
      { mounts: [{ type: "volume", source: "{{end}}", target: "/x" }] },
      'mounts failed: expanding mount source "{{end}}": template: expansion:1: unexpected {{end}}$',
    ],
    [
      { mounts: [{ type: "volume", target: "/x", volumeOptions: { labels: { a: "{{.Foo}}" } } }] },
      `mounts failed: expanding volume labels: expanding map entry "a"="{{.Foo}}": .*: ${field}$`,
    ],
  ] as const;
  for (const [spec, text] of refusals) {
    const message = new RegExp(`^expanding ${text.replaceAll("{", "\\{")}`);
    assert.throws(() => checkTemplates({ image: "nginx", ...spec }, {}), { message });
    assert.throws(() => expandTemplates(taskWith(spec), NODE), { message });
  }
  for (const [hostname] of ROWS) checkTemplates({ image: "nginx", hostname }, {});
});

it("a host name is expanded without the rest of the spec", () => {
  const env = ["X={{.Foo}}"];
  assert.equal(expandHostname(taskWith({ hostname: "w{{.Task.Slot}}", env }), NODE), "w1");
  assert.equal(expandHostname(taskWith({ hostname: "{{.Foo}}" }), NODE), undefined);
  assert.equal(expandHostname(taskWith({}), NODE), undefined);
});
