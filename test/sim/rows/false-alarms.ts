/**
 * The opposite promise: if each replica's copy has all its writes, nothing waits and `weft why` blames no data. Without it, a
 * cluster that always warns would pass the judge.
 */
import type { WhyAnswer, WhyCause } from "../../../src/daemon/api/weft/reports/why-answer.ts";
import type { Site } from "./site.ts";
import { VOLUME } from "./site-host.ts";
import type { Replica } from "./writes.ts";

const DATA_KINDS: ReadonlySet<string> = new Set(["volume", "data-elsewhere"]);

export async function falseAlarm(site: Site): Promise<string | undefined> {
  const { writes } = site;
  const [service, twin] = await site.services();
  if (site.isComplete) writes.isRewound = false;
  if (service === undefined || twin !== undefined || writes.isRewound) return undefined;
  const replicas = wantedReplicas(site, service.Mode.Replicated?.Replicas);
  if (replicas.length === 0 || !replicas.every((each) => isWhole(site, each))) return undefined;
  if (service.Mode.Replicated ? hasOtherWrites(site, replicas) : lacksWritesWhileAway(site))
    return undefined;
  site.cluster.count("whole states");
  const answer = await site.ask<WhyAnswer>("GET", `/weft/why?name=${service.Name}`);
  const causes = answer.Services.flatMap(({ Causes }) => Causes);
  const why = `'weft why' says: ${causes.map((it) => `${it.Problem}. ${it.Fix}`).join(" | ")}`;
  const idle = replicas.find((replica) => !servingReplicas(site).includes(replica));
  if (idle !== undefined)
    return `needless wait: replica ${idle} does not serve, although its copy is whole. ${why}`;
  // A reset host or a dead node may fail the service too, whatever its data.
  const isAboutData = ({ Kind, Problem }: WhyCause) =>
    DATA_KINDS.has(Kind) || Problem.includes(VOLUME);
  return causes.some(isAboutData)
    ? `false alarm: each copy in use has all its writes. ${why}`
    : undefined;
}

/** Empty if a scale-down has kept the second replica. The first one's copy is then left behind. */
function wantedReplicas(site: Site, count: number | undefined): readonly Replica[] {
  if (count === undefined)
    return site.hosts.filter((host) => site.takesTasks(host)).map(({ name }) => name);
  const slots = Array.from({ length: count }, (_, at) => String(at + 1));
  return servingReplicas(site).every((slot) => slots.includes(slot)) ? slots : [];
}

/** Whether a host that takes tasks is the replica's home, and has all its writes. */
function isWhole(site: Site, replica: Replica): boolean {
  const home = site.writes.homes.get(replica);
  if (home === undefined || !site.takesTasks(home)) return false;
  return site.writes.of(replica).every((row) => home.rows.has(row));
}

/** Whether a copy that no wanted replica uses has writes of its own, as after a scale-down. */
function hasOtherWrites({ hosts, writes }: Site, replicas: readonly Replica[]): boolean {
  const homes = replicas.flatMap((replica) => writes.homes.get(replica) ?? []);
  return writes
    .of()
    .some((row) => hosts.some((it) => it.has(row)) && !homes.some(({ rows }) => rows.has(row)));
}

/** Whether a global task on a host without a daemon lacks some of its writes. A warning about it is true. */
function lacksWritesWhileAway(site: Site): boolean {
  return site.hosts
    .filter((host) => !host.isRunning && !site.isDrained(host))
    .some((host) => site.writes.of(host.name).some((row) => !host.rows.has(row)));
}

function servingReplicas(site: Site): readonly Replica[] {
  return site.hosts
    .filter(({ isRunning }) => isRunning)
    .flatMap(({ databases }) => databases.filter(({ isListening }) => isListening))
    .map((program) => site.replicaOf(program));
}
