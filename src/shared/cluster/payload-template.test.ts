import assert from "node:assert/strict";
import { it } from "node:test";
import { checkPayloadTemplate, expandPayload } from "./payload-template.ts";
import { makeTask, makeTaskSpec } from "./testing/factories.ts";

const node = {
  nodeID: "node-1",
  hostname: "n1",
  platform: { architecture: "x86_64", os: "linux" },
};
const task = makeTask({
  id: "t1",
  spec: makeTaskSpec({ containerSpec: { image: "nginx", env: ["A=1=one", "EMPTY=", "AB=2"] } }),
  serviceAnnotations: { name: "web", labels: { tier: "front" } },
});
const read = (kind: string, target: string) =>
  target === "none" ? undefined : `${kind} of ${target}`;

const ROWS = [
  ["plain", "plain"],
  ["{{.Service.Name}} {{ .Task.Slot }} {{ .Node.Hostname }}", "web 1 n1"],
  ["{{ .Service.Labels.tier }}", "front"],
  ['{{env "A"}},{{env `AB`}},{{env "EMPTY"}},{{env "B"}}', "1=one,2,,"],
  ['{{ secret "site.key" }} {{ config "app.conf" }}', "secret of site.key config of app.conf"],
  ["a \n {{- /* nobody\nreads this */ -}} \n b", "ab"],
  ["a {{ .Task.ID -}} \n b", "a t1b"],
  ['{{ "{{" }} .Values.x }}', "{{ .Values.x }}"],
  ["{{range $k, $v := .Service.Labels}}{{$k}}={{$v}}\n{{end}}", "tier=front\n"],
  ['{{with secret "key"}}{{. | printf "%q"}}{{end}}', '"secret of key"'],
  ["naïve ☃ {{.Task.ID}}", "naïve ☃ t1"],
] as const;

for (const [text, expected] of ROWS) {
  it(`fills in ${JSON.stringify(text)}`, () => {
    checkPayloadTemplate(Buffer.from(text));
    const filled = expandPayload(Buffer.from(text), { task, node, read });
    assert.equal(Buffer.from(filled).toString("utf8"), expected);
  });
}

it("the reason for which a task cannot read a template is Docker's", () => {
  const failures = [
    ["{{ .Nope }}", "at <.Nope>: can't evaluate field Nope in type *template.PayloadContext"],
    ['{{ env "A" | upper }}', 'template: expansion:1: function "upper" not defined'],
    ["{{ .Task.ID }", 'template: expansion:1: unexpected "}" in operand'],
    ['{{ secret "none" }}', "error calling secret: secret target none not found"],
  ] as const;
  for (const [text, reason] of failures) {
    checkPayloadTemplate(Buffer.from(text));
    const expand = () => expandPayload(Buffer.from(text), { task, node, read });
    assert.throws(expand, (error: Error) => error.message.endsWith(reason));
  }
  assert.throws(() => checkPayloadTemplate(Buffer.from([0xff])), { message: /UTF-8/ });
});
