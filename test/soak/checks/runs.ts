/** Judges the events that the jobs and the database have reported to programs/recorder.ts. */
import { breach, type Fault } from "./fault.ts";

export interface Report {
  readonly at: number;
  readonly work: string;
  readonly version: number;
  readonly task: string;
  readonly event: string;
}

const MINUTE_MS = 60_000;
/** The scheduled job runs each minute. An operation may cost it two runs. */
const OVERDUE_MS = 3 * MINUTE_MS;

export function parseReports(log: string): readonly Report[] {
  return [...log.matchAll(/^(\d+)\/(\w+)\/(\d+)\/(\S+)\/(\w+)$/gm)].map(
    ([, at, work = "", version, task = "", event = ""]) => {
      return { at: Number(at), work, version: Number(version), task, event };
    },
  );
}

/** Work that should have been done by now. `version` is that of the deployed stack. */
export function missingRuns(
  reports: readonly Report[],
  version: number,
  now: number,
): readonly Fault[] {
  const faults: Fault[] = [];
  if (!done(reports, "migrate").some((run) => run.version === version)) {
    faults.push({
      expected: "data_migrate runs after a deploy",
      seen: "no end",
      service: "data_migrate",
    });
  }
  const last = done(reports, "report").at(-1) ?? reports[0];
  if (last !== undefined && now - last.at > OVERDUE_MS) {
    faults.push({
      expected: "data_report runs each minute",
      seen: "no run",
      service: "data_report",
    });
  }
  return faults;
}

/** Work that was done twice. These faults never end, so each names its occasion. */
export function doubleRuns(reports: readonly Report[]): readonly Fault[] {
  return [
    ...overlaps(reports, "db"),
    ...overlaps(reports, "migrate"),
    ...repeats(reports),
    ...extraRuns(reports),
  ].map(({ expected, seen }) => breach(expected, seen));
}

function done(reports: readonly Report[], work: string): readonly Report[] {
  return reports.filter((report) => report.work === work && report.event === "done");
}

/** Two tasks overlap if one reports after its successor has begun. */
function overlaps(reports: readonly Report[], work: string): readonly Fault[] {
  const tasks = Map.groupBy(
    reports.filter((report) => report.work === work),
    ({ task }) => task,
  );
  const spans = [...tasks].map(([task, own]) => ({
    task,
    from: own[0]?.at ?? 0,
    to: own.at(-1)?.at ?? 0,
  }));
  return spans.flatMap(({ task, from }, index) => {
    const overlapMs = (spans[index - 1]?.to ?? 0) - from;
    const expected = `data_${work} runs alone (${task.slice(0, 8)})`;
    return overlapMs > 0
      ? [{ expected, seen: `the earlier task ran for ${overlapMs} ms more` }]
      : [];
  });
}

function repeats(reports: readonly Report[]): readonly Fault[] {
  const versions = Map.groupBy(
    reports.filter(({ work }) => work === "migrate"),
    ({ version }) => version,
  );
  return [...versions].flatMap(([version, own]) => {
    const { size } = new Set(own.map(({ task }) => task));
    return size > 1
      ? [{ expected: `data_migrate runs once for version ${version}`, seen: `${size} tasks` }]
      : [];
  });
}

/** A minute may have two runs only if the one before had none, because that run was late. */
function extraRuns(reports: readonly Report[]): readonly Fault[] {
  const minutes = Map.groupBy(done(reports, "report"), ({ at }) => Math.floor(at / MINUTE_MS));
  return [...minutes].flatMap(([minute, own]) => {
    const { size } = new Set(own.map(({ task }) => task));
    const expected = `data_report runs once at ${new Date(minute * MINUTE_MS).toISOString()}`;
    return size > (minutes.has(minute - 1) ? 1 : 2) ? [{ expected, seen: `${size} runs` }] : [];
  });
}
