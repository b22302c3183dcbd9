/** The actions on a volume's files, without Weft: volumes made by hand, prunes, archives and copies. */
import { setAvailability } from "../cluster/operations/nodes.ts";
import { scale } from "../cluster/operations/services.ts";
import { type Actions, onHost } from "./action.ts";
import type { Site } from "./site.ts";
import { type Row, type SiteHost, VOLUME } from "./site-host.ts";

/** The operator needs this long between two commands. */
const TYPING_MS = 3_000;

export const FILE_WORK: Actions = {
  prune: onHost("disk", 2, hasUnusedCopy, prune),
  "create-volume": onHost(
    "files",
    2,
    (_, { node }) => node.host.isUp && !node.engine.hasVolume(VOLUME),
    (site, host) => type(site, host, () => host.createVolume()),
  ),
  tar: onHost(
    "files",
    2,
    (site, host) => isWholeHome(site, host),
    async (_, host) => {
      host.archive = new Set(host.rows);
    },
  ),
  /** The volume was lost, and last night's archive takes its place. */
  untar: onHost("files", 6, hasLostArchivedCopy, (site, host) =>
    unpack(site, host, host.archive ?? new Set(), () => site.writes.replace(host)),
  ),
  /** Deletes the stopped database's volume, and restores it from a fresh archive. */
  recreate: onHost("files", 1.5, isWholeHome, (site, host) =>
    whileStopped(site, host, async () => {
      const archive = new Set(host.rows);
      await type(site, host, () => removeVolume(host));
      await unpack(site, host, archive);
    }),
  ),
  /** Copies the stopped database's files to this host, and deletes the old volume. */
  "move-by-hand": onHost("files", 1.5, mayMoveByHand, moveByHand),
  /** A copy for a test, which the operator then leaves lying. */
  "stray-copy": onHost(
    "files",
    1,
    (site, host) => sourceFor(site, host) !== undefined,
    (site, host) => unpack(site, host, (sourceFor(site, host) ?? host).rows),
  ),
};

function hasUnusedCopy(_: Site, { node: { host, engine }, source }: SiteHost): boolean {
  return (
    host.isUp && (engine.hasVolume(source) || engine.hasFiles(source)) && engine.programs.size === 0
  );
}

/** Whether the only database serves on the host, and has all its writes. */
function isWholeHome(site: Site, host: SiteHost): boolean {
  const [replica, other] = site.writes.replicasAt(host);
  if (replica === undefined || other !== undefined || site.hasGrown) return false;
  const isAlone = site.cluster.objects?.list("service").length === 1;
  const isWhole = site.writes.of(replica).every((row) => host.rows.has(row));
  return isAlone && isWhole && site.takesTasks(host) && host.databases.length === 1;
}

function hasLostArchivedCopy(site: Site, host: SiteHost): boolean {
  const isLost = host.rows.size === 0 && host.unmounted === undefined;
  const isHome = site.writes.replicasAt(host).length > 0;
  return isLost && isHome && host.isRunning && host.archive !== undefined;
}

/** The host whose files may be copied to this one. */
function sourceFor(site: Site, host: SiteHost): SiteHost | undefined {
  const isFree = host.rows.size === 0 && host.unmounted === undefined && site.takesTasks(host);
  if (!isFree || host.storage === "device" || site.setting.mode === "global") return undefined;
  return site.hosts.find((each) => isWholeHome(site, each));
}

function hasSecondCopy({ hosts }: Site): boolean {
  return hosts.filter(({ rows }) => rows.size > 0).length > 1;
}

/** With `leave`, a task takes any copy that a user has made. So that operator leaves none lying. */
function mayMoveByHand(site: Site, host: SiteHost): boolean {
  const isSafe = site.setting.policy === "stay" || !hasSecondCopy(site);
  return isSafe && sourceFor(site, host) !== undefined;
}

async function moveByHand(site: Site, host: SiteHost): Promise<void> {
  const { writes } = site;
  const [source = host, isAmbiguous] = [
    sourceFor(site, host),
    hasSecondCopy(site) || host.storage === "path",
  ];
  await whileStopped(site, source, async () => {
    await unpack(site, host, source.rows, () => writes.move(source, host));
    await type(site, source, () => removeVolume(source));
    // Weft cannot tell which of two copies the operator means, or whose files a path has, so it may wait.
    if (isAmbiguous) for (const replica of writes.replicasAt(host)) writes.homes.delete(replica);
  });
}

async function whileStopped(site: Site, host: SiteHost, work: () => Promise<void>): Promise<void> {
  const { cluster, random, setting } = site;
  const name = host.databases[0]?.service ?? "";
  const setRunning = (isRunning: boolean) =>
    setting.mode === "global"
      ? setAvailability(cluster, random, host.node, isRunning ? "active" : "drain")
      : scale(cluster, random, name, Number(isRunning));
  await setRunning(false);
  await cluster.world.sleep(TYPING_MS);
  if (host.databases.length === 0) await work();
  await setRunning(true);
}

/** `docker run -v` creates the volume, and `tar` fills it a moment later. */
async function unpack(
  site: Site,
  host: SiteHost,
  rows: ReadonlySet<Row>,
  onFilled?: () => void,
): Promise<void> {
  await type(site, host, () => host.createVolume());
  await type(site, host, () => {
    // With `leave`, the database may have started on the empty volume.
    if (host.databases.length > 0) return;
    host.fill(rows);
    onFilled?.();
  });
}

/** `docker system prune --volumes`. */
async function prune(site: Site, host: SiteHost): Promise<void> {
  await host.node.services.call(async () => {
    const rows = new Set(host.rows);
    if (await removeVolume(host)) site.destroy(host, (row) => rows.has(row) && !host.rows.has(row));
  });
}

/** Resolves with false if a container uses the volume. The files of a volume's device stay, and a bind mount is emptied. */
async function removeVolume(host: SiteHost): Promise<boolean> {
  const { engine } = host.node;
  for (const id of Array.from(engine.containers.keys()))
    if (engine.programs.size === 0) await engine.remove(id);
  if (engine.containers.size > 0) return false;
  if (host.storage === "path") host.fill(new Set());
  if (!host.isBound) host.rows.clear();
  engine.removeVolume(VOLUME);
  return true;
}

async function type({ cluster }: Site, { node }: SiteHost, work: () => unknown): Promise<void> {
  await node.services.call(async () => void (await work()));
  await cluster.world.sleep(TYPING_MS);
}
