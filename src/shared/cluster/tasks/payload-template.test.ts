import assert from "node:assert/strict";
import { it } from "node:test";
import * as fc from "fast-check";
import { messageOf } from "../../../base/errors.ts";
import { randomTemplate } from "../go-template/testing/random-template.ts";
import { makeTask, makeTaskSpec } from "../testing/factories.ts";
import { checkPayloadTemplate, expandPayload } from "./payload-template.ts";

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

const config = (text: string) =>
  ({ kind: "config", name: "conf", data: Buffer.from(text) }) as const;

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
    const filled = expandPayload(config(text), { task, node, read });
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
    const expand = () => expandPayload(config(text), { task, node, read });
    assert.throws(expand, (error: Error) => error.message.endsWith(reason));
  }
  assert.throws(() => checkPayloadTemplate(Buffer.from([0xff])), { message: /UTF-8/ });
});

/** Undefined if the template has none. */
function errorOf(text: string, secret: string, kind: "secret" | "config" = "config") {
  const reader = {
    task,
    node,
    read: (_: string, target: string) => (target === "key" ? secret : undefined),
  };
  try {
    expandPayload({ ...config(text), kind }, reader);
    return undefined;
  } catch (error) {
    return messageOf(error);
  }
}

it("an error quotes no value after the template has read a secret", () => {
  for (const [text, reason] of [
    ['{{range secret "key"}}{{end}}', "range can't iterate over ***"],
    ['{{range secret "key" | urlquery | printf "%x"}}{{end}}', "range can't iterate over ***"],
    ['{{$s := secret "key"}}{{range slice $s 1 3}}{{end}}', "range can't iterate over ***"],
    ['{{secret (secret "key")}}', "error calling secret: secret target *** not found"],
    ['{{secret "key" | js | config}}', "error calling config: config target *** not found"],
    ['{{secret "key" | call}}', "non-function *** of type string"],
    ['{{index "" (index (secret "key") 0)}}', "index out of range: ***"],
    ['{{slice (secret "key") (len (secret "key")) 0}}', "invalid slice index: *** > ***"],
    [
      '{{range $a, $b := index (secret "key") 0}}{{end}}',
      "can't use *** to iterate over more than one variable",
    ],
    ['{{secret "key"}}{{.Nope}}', "can't evaluate field Nope in type *template.PayloadContext"],
    ['{{range "open"}}{{end}}{{secret "key"}}', "range can't iterate over open"],
  ] as const) {
    const error = errorOf(text, "hush hush") ?? "";
    assert.match(error, /^failed to expand templated config conf: template: expansion:1:\d+: /);
    assert.equal(error.slice(-reason.length), reason);
  }
});

it("an error is the same for two secrets that take the same way through a template", async () => {
  const uses = ['(secret "key")', '(index (secret "key") 0)', '(len (secret "key"))'];
  const templates = fc
    .tuple(randomTemplate, fc.constantFrom(...uses))
    .map(([text, use]) => text.replaceAll(/\.(?:Service|Task)\.(?:ID|Name)|"web"|"2"/g, use));
  await fc.assert(
    fc.property(
      templates,
      (text) => errorOf(text, "A".repeat(40)) === errorOf(text, "B".repeat(41)),
    ),
    { numRuns: 2_000 },
  );
});

it("an error of a template that is itself a secret has only the place", () => {
  const hidden = "the reason is hidden, because it may quote a secret";
  for (const [text, place] of [
    ["user=me\npassword=a{{hunter2}}", "2"],
    ['{{"hunter2" | len 1}}', "1:14"],
  ] as const) {
    const expected = `failed to expand templated secret conf: template: expansion:${place}: ${hidden}`;
    assert.equal(errorOf(text, "", "secret"), expected);
  }
});
