import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { chartCaption, fillPage, PAGE_TABLES, requireIdle } from "./page.ts";
import { type Report, renderReport } from "./report.ts";

const report: Report = {
  startedAt: "2026-01-02T03:04:05.000Z",
  seconds: 60,
  isQuick: false,
  machine: {
    cores: 2,
    processor: "a processor",
    memoryGiB: 24,
    kernel: "6.18.1-50-cloud-amd64 #1 SMP",
    architecture: "x64",
    versions: { node: "v24" },
    busyBefore: 0,
  },
};

const starts = { starts: 10, engines: [] };
const markers = (part: string) => `<!-- bench ${part} -->\n<!-- end ${part} -->\n`;

test("a table replaces the old one, below its command and hardware, and the rest of the page stays", () => {
  const page = "# Page\n<!-- bench starts -->\nold\n<!-- end starts -->\nnotes\n";
  const filled = fillPage(page, { ...report, starts });
  assert.deepEqual(filled.split("\n").slice(0, 4), [
    "# Page",
    "<!-- bench starts -->",
    "```text",
    "make bench PART=starts  # 2 cores of a processor, Linux 6.18.1",
  ]);
  assert.match(filled, /mean of 10/);
  assert.match(filled, /```\n<!-- end starts -->\nnotes\n$/);
  assert.doesNotMatch(filled + chartCaption(report), /old|2026/);
  assert.equal(fillPage(filled, { ...report, starts }), filled);
});

test("the command of a quick run says so", () => {
  const filled = fillPage(markers("starts"), { ...report, starts, isQuick: true });
  assert.match(filled, /^make bench PART=starts BENCH=--quick /m);
});

test("a run on a busy machine is printed with a warning, and writes no page", () => {
  const busy = { ...report, starts, machine: { ...report.machine, busyBefore: 0.05 } };
  assert.throws(() => fillPage(markers("starts"), busy), /need an idle machine, .* used 5 %/);
  assert.match(renderReport(busy), /Do not trust these figures: other programs used 5 %/);
  assert.doesNotMatch(renderReport(report), /trust/);
});

test("the emulator's table needs no idle machine", () => {
  const machine = { ...report.machine, busyBefore: 0.9 };
  requireIdle(machine, ["swarm", "encryption"]);
  assert.throws(() => requireIdle(machine, ["encryption", "idle"]), /need an idle machine/);
});

test("the page has no bounds or limits, and figures from the emulator do not name this machine", () => {
  const requests = { "kept-local": [1], "kept-remote": [1], "new-local": [1], "new-remote": [1] };
  const clusters = ["Docker Swarm", "Weft"].map((kind) => ({ kind, requests, atRest: 1 }));
  const filled = fillPage(["swarm", "control", "failures"].map(markers).join(""), {
    ...report,
    swarm: { kernels: [{ release: "trixie", kernel: "6.12", clusters }] } as never,
    control: { clusters: [] },
    failures: { clusters: [] },
  });
  assert.match(filled, /^make bench PART=swarm {2}# emulated$/m);
  assert.match(filled, /entry node +1 +1 +1\.00$/m);
  assert.doesNotMatch(filled, /bound|≤|limit|is above/);
});

test("a page without the part's markers is refused", () => {
  assert.throws(
    () => fillPage("# Page\n", { ...report, starts }),
    /lacks the lines "<!-- bench starts -->"/,
  );
});

test("the manual has a table of each part for users, and no other", () => {
  const page = readFileSync(new URL("../docs/reference/performance.md", import.meta.url), "utf8");
  const tables = page.matchAll(
    /<!-- bench (\w+) -->\n```text\nmake bench PART=\1 [^]+?<!-- end \1 -->/g,
  );
  assert.deepEqual(
    [...tables].map(([, part]) => part),
    Object.keys(PAGE_TABLES),
  );
});
