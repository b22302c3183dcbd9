import assert from "node:assert/strict";
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import * as fc from "fast-check";
import { processorTime } from "../../../base/testing/processor-time.ts";
import type { Labels } from "../objects.ts";
import { publishAccess } from "../ports/publish-labels.ts";
import { httpRoutesOf } from "../routes/http-labels.ts";
import { scheduleOf } from "../services/schedule.ts";
import { checkLabels, specWithLabels } from "../testing/label-checks.ts";
import type { Label } from "./label.ts";
import { withServiceLabels } from "./label-copies.ts";
import { serviceLabelProblems } from "./label-problems.ts";
import { LABELS, labelAt } from "./label-table.ts";

const ALL: readonly Label[] = Object.values(LABELS);
const read = (label: Label, text: string) => label.readingOf({ [label.name]: text });

describe("every label", () => {
  it("has its own name, and needs only a label of its place", () => {
    for (const label of ALL) {
      assert.equal(labelAt(label.name), label);
      assert.equal(labelAt(label.needs ?? label.name)?.place, label.place, label.name);
    }
  });

  it("means the same with blanks and quotes, and is stored in a form that its parser reads", () => {
    for (const label of ALL) {
      const { name, example, parse } = label;
      const quoted = ['"', "'", "`"].map((quote) => `${quote}${example}${quote}`);
      for (const text of [example, ...quoted, ` ${example}\n`, ` " ${example} " `]) {
        const { setting, problem, stored = "" } = read(label, text) ?? {};
        assert.equal(problem, undefined);
        assert.deepEqual([setting, parse(stored)], [parse(example), setting], `${name}=${text}`);
      }
    }
  });

  it("is absent with an empty value, unless that would open a port", () => {
    for (const label of ALL) {
      for (const text of ["", " \t", '""', "' '"]) {
        const { setting, isSet, problem = "" } = read(label, text) ?? {};
        if (label.restricts) assert.match(problem, /is empty/);
        else assert.deepEqual([setting, isSet, problem], [label.default, false, ""], label.name);
      }
    }
    const restricting = ALL.flatMap(({ name, restricts }) => (restricts ? name : []));
    assert.deepEqual(restricting, ["weft.publish.allow", "weft.publish.address", "weft.http.auth"]);
  });

  it("reads its stored text as it has read the typed one", async () => {
    const pieces = [
      ...`"'\` ,.%/:=*0`.split(""),
      "true",
      "1s",
      ...ALL.map(({ example }) => example),
    ];
    const texts = fc.array(fc.constantFrom(...pieces), { maxLength: 4 }).map((all) => all.join(""));
    const property = fc.property(fc.constantFrom(...ALL), texts, (label, text) => {
      const typed = read(label, text);
      if (typed?.stored === undefined) assert.equal(typed?.isSet, false);
      else assert.deepEqual(read(label, typed.stored), typed);
    });
    await fc.assert(property, { numRuns: 3_000 });
  });
});

it("the values that 0.3.0 accepts keep their meaning and their text", () => {
  const gpu = { driver: "", count: 0, capabilities: ["gpu"], options: {} };
  for (const [label, text, setting] of [
    [LABELS.drainTimeout, "1.m.5s", 60_500],
    [LABELS.failover, "0s", { ms: 0, text: "0s" }],
    [LABELS.canary, `"0 5"%`, 5],
    [LABELS.sticky, `'Client',`, "client"],
    [LABELS.sticky, "", "none"],
    [LABELS.prefer, 'node.labels."zone".', "node.labels.zone"],
    [LABELS.prefer, '""', undefined],
    [LABELS.after, " db,,db, Web ", ["db", "Web"]],
    [LABELS.after, " ", []],
    [LABELS.floating, '["10.0.0.9/24"; fd00::9]', ["10.0.0.9", "fd00::9"]],
    [LABELS.publishAllow, " 0.0.0.0/32 ", ["0.0.0.0"]],
    [LABELS.httpHost, '`a.example`,"b.example"', ["a.example", "b.example"]],
    [LABELS.httpPort, `"80/TCP'`, 80],
    [LABELS.httpPath, "", ""],
    [LABELS.httpTLS, '"No', "off"],
    [LABELS.schedule, " @daily ", "@daily"],
    [LABELS.gpus, '"device=0,1"', [{ ...gpu, deviceIDs: ["0", "1"] }]],
    [LABELS.devices, "", undefined],
    [LABELS.privileged, " t ", true],
  ] as const) {
    const reading = read(label, text);
    assert.deepEqual([reading?.setting, reading?.stored], [setting, text], `${label.name}=${text}`);
    assert.equal(reading?.problem, undefined);
  }
});

describe("a wrong label", () => {
  for (const [key, value, expected] of [
    ["weft.drain.timeout", "abc", /"abc" is not a duration: expected for example 30s/],
    ["weft.drain.timeout", "30", /"30" is not a duration: .* Did you mean '30s'\?$/],
    ["weft.drain.timeout", "2 M", /Did you mean '2m'/],
    ["weft.drain.timeout", "-5s", /"-5s" is not a duration/],
    ["weft.drain.idle", "HTTP", /Did you mean 'http'/],
    ["weft.drain.idle", "yes", /"yes" is none of http, answered, none$/],
    ["weft.hold", '"True"', /Did you mean 'true'/],
    ["weft.hold", '"true', /Did you mean 'true'/],
    ["weft.docker.socket", "Engine", /Did you mean 'engine'/],
    ["weft.after", "db migrate", /Did you mean 'db,migrate'/],
    ["weft.after", "'db; Migrate'", /Did you mean 'db,Migrate'/],
    ["weft.failover.after", "30", /"30" is not a duration: expected .* or never/],
    ["weft.failover.after", "Never", /Did you mean 'never'/],
    ["weft.volumes", "true", /"true" is none of stay, leave$/],
    ["weft.tier", "1", /^unknown label weft\.tier\. All labels are in \S+$/],
    ["weft.host", "a.example", /^unknown label weft\.host\. Did you mean weft\.http\.host\? /],
    ["weft.hostname", "a.example", /mean weft\.http\.host\? /],
    ["weft.http.https", "true", /mean weft\.http\.tls\? /],
    ["weft.http.admin.https", "true", /mean weft\.http\.tls\? /],
    ["weft.http.admin.hots", "a.example", /mean weft\.http\.\w+\? /],
    ["weft.domain", "a.example", /mean weft\.http\.host\? /],
    ["weft.cron", "@daily", /mean weft\.schedule\? /],
    ["weft.schedule.tz", "UTC", /mean weft\.schedule\.zone\? /],
    ["weft.autoscale.max", "3", /mean weft\.scale\.max\? /],
    ["weft.hold.80", "true", /write weft\.hold$/],
  ] as const) {
    it(`is refused: ${key}=${value}`, () => {
      assert.throws(() => checkLabels({ [key]: value }), { message: expected });
    });
  }

  it("opens nothing and starts nothing if it is stored", () => {
    const labels = Object.fromEntries(ALL.map(({ name }) => [name, "?!\0"]));
    for (const label of ALL) assert.deepEqual(label.of(labels), label.ifWrong ?? label.default);
    const hostOnly = ["127.0.0.1"];
    assert.deepEqual(publishAccess(labels, 80), { allowedSources: hostOnly, boundTo: hostOnly });
    assert.equal(scheduleOf(labels).nextAfter(0), Number.POSITIVE_INFINITY);
    assert.equal(LABELS.failover.of(labels)?.ms, Number.POSITIVE_INFINITY);
    const route = { "weft.http.host": "a.example", "weft.http.port": "80" };
    assert.deepEqual(httpRoutesOf(specWithLabels({ ...route, "weft.http.path": "/a b" })), []);
  });
});

it("Weft's labels apply to running tasks, while others stay as they were when the task was created", () => {
  const task = { tier: "old", "weft.drain.timeout": "1s" };
  const service = { tier: "new", "weft.publish.allow": "10.0.0.0/8" };
  const merged = withServiceLabels(task, service);
  assert.deepEqual(merged, { tier: "old", "weft.publish.allow": "10.0.0.0/8" });
  assert.equal(withServiceLabels(merged, service), merged);
});

describe("10,000 labels", () => {
  const many = (keyOf: (n: number) => string): Labels =>
    Object.fromEntries(Array.from({ length: 10_000 }, (_, n) => [keyOf(n), "10.0.0.1"]));

  it("are checked in less than a second", () => {
    const own = many((n) => `com.example.label.${n}`);
    const labels = { ...own, ...many((n) => `weft.publish.allow.${n + 1}`) };
    const elapsedMs = processorTime();
    assert.deepEqual(serviceLabelProblems(specWithLabels(labels)), []);
    assert.ok(elapsedMs() < 1_000, `${elapsedMs()} ms`);
  });

  it("are compared and parsed once for the tasks that share them", () => {
    const before = many((n) => `label.${n}`);
    const service = { ...before, "weft.after": "db" };
    const copies = Array.from({ length: 1_000 }, () => withServiceLabels(before, service));
    assert.equal(new Set(copies.map((labels) => LABELS.after.of(labels))).size, 1);
  });
});

describe("the product outside this folder", () => {
  const SOURCE = join(import.meta.dirname, "../../..");
  const EXEMPT = /^(?:lab|shared\/cluster\/labels)\/|\/(?:testing|recorded|gen)\/|\.test\.ts$/;
  /** The marks that Weft itself sets and reads, and the options of its network driver. They are no settings. */
  const MARKS =
    /^weft\.(?:task\.id|network|network\.id|node\.|import\.\w+|project\.\w+|aliases|kind|vni|interface|encryption-overhead)$/;
  /** The codecs' types, two files, and the registry of builds. */
  const OTHER_NAMES = /^weft\.(?:[A-Z]\w+|service|sock|invalid\/.*)$/;

  /** A label's key as a text of its own, or a lookup by its name in the table. */
  function rawReads(source: string): readonly string[] {
    const code = source.replaceAll(/(?<![\w*])\/\*[^]*?\*\/|^\s*\/\/.*/gm, "");
    const keys =
      code.match(/(?<=["'])weft\.[^\s"'=]*(?=["'])|(?<=(?<!\\)`)weft\.[^\s`=]*(?=`)/g) ?? [];
    const lookups = /[\w.)\]]\[LABELS\.\w+\.name\]|\.name in \S*[lL]abels|hasOwn\([^)]*LABELS\./g;
    return [
      ...keys.filter((key) => !MARKS.test(key) && !OTHER_NAMES.test(key)),
      ...(code.match(lookups) ?? []),
    ];
  }

  it("would be found if it read a raw label", () => {
    for (const line of [
      'spec.labels["weft.hold"]',
      'const KEY = "weft.new"',
      "labels[`weft.publish.allow.${port}`]",
      "spec?.labels?.[LABELS.hold.name]",
      "LABELS.hold.name in spec.labels",
      "Object.hasOwn(labels, LABELS.hold.name)",
    ]) {
      assert.equal(rawReads(line).length, 1, line);
    }
  });

  it("reads no raw label", () => {
    const files = globSync("**/*.{ts,tsx}", { cwd: SOURCE }).filter((file) => !EXEMPT.test(file));
    assert.ok(files.includes("manager/orchestrator/plan-service.ts"));
    const found = files.flatMap((file) =>
      rawReads(readFileSync(join(SOURCE, file), "utf8")).map((text) => `${file}: ${text}`),
    );
    assert.deepEqual(found, []);
  });
});
