/** Templates beside what Go's text/template was recorded to make of them. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { it } from "node:test";
import * as fc from "fast-check";
import { formatValue } from "./format.ts";
import type { Functions } from "./functions.ts";
import { runTemplate } from "./template.ts";
import { randomTemplate } from "./testing/random-template.ts";
import { type GoStruct, TemplateError } from "./values.ts";

interface Recorded {
  readonly template: string;
  readonly text?: string;
  readonly error?: string;
}

const recorded = JSON.parse(
  readFileSync(new URL("testing/recorded.json", import.meta.url), "utf8"),
) as readonly Recorded[];

/** The data and functions of testing/record.go. */
const labels = new Map([
  ["tier", "front"],
  ["zone", "eu"],
  ["empty", ""],
]);
const DATA: GoStruct = {
  type: "*template.Context",
  fields: {
    Service: {
      type: "struct { ID string; Name string; Labels map[string]string }",
      fields: { ID: "s1", Name: "web", Labels: labels },
    },
    Node: {
      type: "struct { ID string; Hostname string; Platform template.Platform }",
      fields: {
        ID: "n1",
        Hostname: "host-1",
        Platform: { type: "template.Platform", fields: { Architecture: "x86_64", OS: "linux" } },
      },
    },
    Task: {
      type: "struct { ID string; Name string; Slot string }",
      fields: { ID: "t1", Name: "web.2.t1", Slot: "2" },
    },
  },
};
const functions: Functions = {
  env: {
    takes: ["string"],
    run: (name) => {
      if (name === "none") throw new TemplateError("no variable none");
      return `value of ${formatValue(name)}`;
    },
  },
};

function play(template: string): Recorded {
  try {
    const text = runTemplate(template, DATA, { functions });
    return text === "" ? { template } : { template, text };
  } catch (error) {
    if (error instanceof TemplateError) return { template, error: error.message };
    throw error;
  }
}

it("every recorded template gives Go's text or Go's error", () => {
  assert.ok(recorded.length > 500);
  for (const each of recorded) assert.deepEqual(play(each.template), each);
});

it("any text gives a text or an error, in a bounded number of steps", async () => {
  const templates = fc.oneof(
    randomTemplate,
    fc.string(),
    fc.string().map((text) => `{{${text}}}`),
  );
  await fc.assert(
    fc.property(templates, (template) => void play(template)),
    { numRuns: 2_000 },
  );
});

it("a template that would take for ever ends with the reason", () => {
  const loops = [
    ["{{range 1000000000}}{{end}}", /takes more than 100000 steps/],
    ['{{define "T"}}{{template "T"}}{{end}}{{template "T"}}', /exceeded maximum template depth/],
    [
      `{{$x := "0123456789"}}${'{{$x = printf "%s%s" $x $x}}'.repeat(40)}`,
      /more than 4194304 char/,
    ],
    ["{{range 100000}}{{$.Service}}{{end}}", /more than 4194304 characters|100000 steps/],
    [`{{${"(".repeat(100_000)}`, /max expression depth exceeded/],
    ["{{if 1}}".repeat(100_000), /max expression depth exceeded/],
    ["{{if 1}}{{else if 1}}".repeat(10_000), /max expression depth exceeded/],
  ] as const;
  for (const [template, message] of loops) {
    assert.throws(() => runTemplate(template, DATA), { message });
  }
});
