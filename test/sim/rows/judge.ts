/**
 * The promise: each acknowledged row is in a copy that serves, or `weft why` fails and names a copy that has it. The judge
 * reads only Docker's API, `weft why` and the disks, so it knows nothing of Weft's records.
 */
import type { WhyAnswer } from "../../../src/daemon/api/weft/reports/why-answer.ts";
import { Violation } from "../cluster/checks/check.ts";
import type { Program } from "../cluster/edges/programs.ts";
import { falseAlarm } from "./false-alarms.ts";
import type { Site } from "./site.ts";
import { isDatabase, type Row, type SiteHost, VOLUME } from "./site-host.ts";

const ROW_MS = 1_000;
/** The time for the nodes' reports to arrive, and for a task to start. */
const NOTICE_MS = 15_000;

/** Each database that listens acknowledges rows, whether a manager knows of it or not. */
export async function keepWriting(site: Site): Promise<never> {
  for (const host of site.hosts) host.node.engine.onStart = (it) => noteStart(site, host, it);
  for (;;) {
    for (const host of site.hosts) {
      const services = [...new Set(host.databases.map(({ service }) => service))];
      if (services.length > 1)
        throw new Violation(`two writers: ${services.join(" and ")} run on ${host.name}`);
      for (const program of host.databases) if (program.isListening) commit(site, host, program);
    }
    await site.cluster.world.sleep(ROW_MS);
  }
}

/** A database writes files as soon as it starts, although it acknowledges no row yet. */
function noteStart(site: Site, host: SiteHost, program: Program): void {
  const { service } = program;
  if (!isDatabase(service)) return;
  const replica = site.replicaOf(program);
  if (host.rows.size === 0 && site.writes.hasHadFiles(service, replica)) {
    const problem = `empty start: ${program.config.name} has had files, and finds none on ${host.name}`;
    if (site.setting.policy === "stay") site.cluster.world.fail(new Violation(problem));
    site.emptyStarts.set(program, problem);
  }
  const row = { isOfAddedReplica: false };
  // The new record does not cover the rows on a disk that is away.
  if (host.unmounted === undefined) host.lacksRecord = false;
  host.rows.add(row);
  site.writes.add(row, replica, host);
}

function commit(site: Site, host: SiteHost, program: Program): void {
  const hasMainRows = [...host.rows].some((row) => site.owed.has(row) && !row.isOfAddedReplica);
  const row = { isOfAddedReplica: site.hasGrown && !hasMainRows };
  host.rows.add(row);
  if (!site.abandoned.has(program)) {
    site.owed.add(row);
    site.writes.noteFiles(program.service, site.replicaOf(program));
  }
  site.writes.add(row, site.replicaOf(program), host);
  site.cluster.count("rows");
}

export async function judge(site: Site): Promise<void> {
  const { world } = site.cluster;
  const deadline = world.now + NOTICE_MS;
  const problem = async () => (await breach(site)) ?? (await falseAlarm(site));
  for (let found = await problem(); found !== undefined; found = await problem()) {
    if (world.now >= deadline) throw new Violation(found);
    await world.sleep(NOTICE_MS / 5);
  }
  site.emptyStarts.clear();
}

/** Resolves with whether the user wants a database to run. */
export async function noteReplicas(site: Site): Promise<boolean> {
  const modes = (await site.services()).map(({ Mode }) => Mode);
  const wanted = Math.max(0, ...modes.map(({ Replicated }) => Replicated?.Replicas ?? 1));
  const running = site.hosts.flatMap(({ databases }) => databases).length;
  site.hasGrown = wanted > 1 || (site.hasGrown && running > 1);
  // An older store does not know that the second replica has served alone meanwhile.
  if (wanted > 1 && site.writes.isRewound)
    for (const row of site.writes.of("2")) row.isOfAddedReplica = true;
  if (wanted < 2) site.giveUp((row) => row.isOfAddedReplica);
  return wanted > 0;
}

async function breach(site: Site): Promise<string | undefined> {
  const isWanted = await noteReplicas(site);
  const serving = await servingHosts(site);
  if (serving.length === 0 && !isWanted) return undefined;
  const { Services, Nodes } = await site.ask<WhyAnswer>("GET", "/weft/why");
  const problems = Services.flatMap(({ Causes }) => Causes.map((it) => `${it.Problem}. ${it.Fix}`));
  const why = problems.join(" | ") || "no problem";
  const aboutVolume = problems.filter((text) => text.includes(VOLUME));
  for (const [program, problem] of aboutVolume.length === 0 ? site.emptyStarts : [])
    if (!program.hasEnded) return `${problem}. 'weft why' says: ${why}`;
  const isGlobal = site.setting.mode === "global";
  const named = new Set([
    ...hostsIn(aboutVolume),
    // The only manager cannot tell a snapshot from a reboot. So a host that has not reported gets only a remark.
    ...hostsIn(Services.flatMap(({ Remarks = [] }) => Remarks)).filter(
      (name) => site.writes.isRewound && !site.host(name).isRunning,
    ),
    // A manager cannot see the tasks of a node without its daemon.
    ...Nodes.map(({ Hostname }) => Hostname).filter(
      (name) => serving.length === 0 || (isGlobal && !serving.includes(site.host(name))),
    ),
  ]);
  if (serving.length === 0 && site.owed.size > 0 && problems.length + named.size === 0)
    return "silent wait: no copy serves";
  const holdersOf = (row: Row) => site.hosts.filter((host) => host.has(row));
  // A drained node has no task of a global service, and no other node needs its rows.
  const isAskedFor = (row: Row) =>
    !isGlobal || !holdersOf(row).some((host) => site.isDrained(host));
  const hidden = [...site.owed].filter(
    (row) =>
      isAskedFor(row) &&
      !serving.some(({ rows }) => rows.has(row)) &&
      !holdersOf(row).some(({ name }) => named.has(name)),
  );
  if (hidden.length === 0) return undefined;
  const kind = serving.length === 0 ? "unnamed rows" : "hidden rows";
  return `${kind}: the database on ${namesOf(serving)} lacks ${hidden.length} of ${site.owed.size} rows, which are on ${namesOf(hidden.flatMap(holdersOf))}. 'weft why' says: ${why}`;
}

/** The hosts whose database runs, and is wanted in `docker service ps`. */
async function servingHosts(site: Site): Promise<readonly SiteHost[]> {
  const tasks = await site.ask<{ ID: string; DesiredState: string }[]>("GET", "/tasks");
  const serves = ({ config, isListening }: Program) =>
    isListening &&
    tasks.some((task) => task.ID === config.taskID && task.DesiredState === "running");
  return site.hosts.filter(({ databases }) => databases.some(serves));
}

function hostsIn(texts: readonly string[]): readonly string[] {
  return texts.flatMap((text) => text.match(/\bn\d\b/g) ?? []);
}

function namesOf(hosts: readonly SiteHost[]): string {
  return [...new Set(hosts.map(({ name }) => name))].join(", ") || "no host";
}
