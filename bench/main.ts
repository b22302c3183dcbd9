/** `npm run bench`: runs the selected parts and prints their tables. */

import { readFileSync, writeFileSync } from "node:fs";
import { messageOf } from "../src/base/errors.ts";
import { drawPaths } from "./chart.ts";
import { startCPUMeter } from "./cpu.ts";
import { busyShare, describeMachine } from "./machine.ts";
import { type Options, parseOptions, USAGE } from "./options.ts";
import { chartCaption, fillPage, requireIdle } from "./page.ts";
import { ALL_PARTS } from "./parts.ts";
import { createProgress } from "./progress.ts";
import { type Report, renderReport } from "./report.ts";
import { type Results, runParts } from "./run.ts";

try {
  const options = parseOptions(process.argv.slice(2));
  if (options.help) process.stdout.write(USAGE);
  else await main(options);
} catch (error) {
  fail(messageOf(error));
}

async function main(options: Options): Promise<void> {
  const startedAt = new Date().toISOString();
  const start = performance.now();
  using _meter = startCPUMeter();
  const machine = await describeMachine(await busyShare());
  if (options.page !== undefined || options.chart !== undefined)
    requireIdle(machine, options.parts);
  const reportOf = (results: Results): Report => ({
    startedAt,
    seconds: (performance.now() - start) / 1_000,
    isQuick: options.isQuick,
    machine,
    ...results,
  });
  const progress = createProgress(process.stderr);
  const { results, errors } = await runParts(ALL_PARTS, options, progress, (result) =>
    writeDocs(options, reportOf(result)),
  );
  const report = reportOf(results);
  if (options.format === "json") process.stdout.write(`${JSON.stringify(report, null, 2)}\n`);
  else process.stdout.write(renderReport(report));
  for (const message of errors) fail(message);
}

function writeDocs(options: Options, report: Report): void {
  if (options.chart !== undefined && report.paths !== undefined) {
    writeFileSync(options.chart, drawPaths(report.paths.loads, chartCaption(report)));
  }
  if (options.page !== undefined) {
    writeFileSync(options.page, fillPage(readFileSync(options.page, "utf8"), report));
  }
}

function fail(message: string): void {
  process.stderr.write(`\nbench: ${message}\n`);
  process.exitCode = 1;
}
