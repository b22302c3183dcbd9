/** Numbers and times as the page writes them. Pure. */
import type {
  OverviewRelease,
  OverviewService,
  OverviewSnapshots,
} from "../../../daemon/api/weft/reports/overview-answer.ts";

const COLLATOR = new Intl.Collator("en", { numeric: true });

/** Sorts as people count: "web2" comes before "web10". */
export function inOrder(a: string, b: string): number {
  return COLLATOR.compare(a, b);
}

export function bytesText(bytes: number): string {
  return scaledText(bytes, 1_000, ["B", "kB", "MB", "GB", "TB"]);
}

/** An amount of memory in the units of `docker stats`. A figure that was not measured is empty. */
export function memoryText(bytes: number | undefined): string {
  return bytes === undefined ? "" : scaledText(bytes, 1_024, ["B", "KiB", "MiB", "GiB", "TiB"]);
}

export function usedText(freeBytes: number, totalBytes: number): string {
  return `${Math.round((100 * (totalBytes - freeBytes)) / Math.max(1, totalBytes))} %`;
}

export function spaceText(freeBytes: number, totalBytes: number): string {
  return `${usedText(freeBytes, totalBytes)} of ${memoryText(totalBytes)} used, ${memoryText(freeBytes)} free`;
}

function scaledText(amount: number, factor: number, units: readonly string[]): string {
  let value = amount;
  let unit = 0;
  while (value >= factor && unit < units.length - 1) {
    value /= factor;
    unit += 1;
  }
  return `${value >= 100 || unit === 0 ? Math.round(value) : value.toFixed(1)} ${units[unit]}`;
}

/** A CPU load, where 100 % is one core. A figure that was not measured is empty. */
export function cpuText(percent: number | undefined): string {
  return percent === undefined ? "" : `${percent.toFixed(percent < 10 ? 1 : 0)} %`;
}

/** Connections per second: "0", "0.3", "12", "1.2k". */
export function rateText(perSecond: number): string {
  if (perSecond >= 1_000) return `${(perSecond / 1_000).toFixed(1)}k`;
  return perSecond >= 10 || Number.isInteger(perSecond)
    ? String(Math.round(perSecond))
    : perSecond.toFixed(1);
}

export function countText(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? "" : "s"}`;
}

export function agoText(sinceMs: number, now: number): string {
  const seconds = Math.max(0, Math.round((now - sinceMs) / 1_000));
  if (seconds < 60) return `${seconds} s`;
  if (seconds < 3_600) return `${Math.floor(seconds / 60)} min`;
  if (seconds < 86_400) return `${Math.floor(seconds / 3_600)} h`;
  return `${Math.floor(seconds / 86_400)} d`;
}

/** The browser's local time, as "14:05:09". */
export function clockText(time: number | string): string {
  return new Date(time).toTimeString().slice(0, 8);
}

/** The part of a service's name that `docker stack deploy` adds, as "shop_". */
export function stackPrefix({ Name, Stack }: OverviewService): string {
  return Stack !== undefined && Name.startsWith(`${Stack}_`) ? `${Stack}_` : "";
}

/** Splits a fix at its quoted commands. The parts at odd positions are the commands. */
export function splitAtCommands(fix: string): readonly string[] {
  return fix.split(/'((?:docker|weft) (?:\$'[^']*'|\$(?!')|[^'$])+)'/);
}

/** The host names and published ports, as "shop.example.com, 8080, 53/udp". TCP is the default. */
export function portsText({ Ports, Routes = [] }: OverviewService, routesMax = Infinity): string {
  const ports = Ports.map(({ PublishedPort, Protocol }) =>
    Protocol === "tcp" ? PublishedPort : `${PublishedPort}/${Protocol}`,
  );
  const more = Routes.length > routesMax ? [`+${Routes.length - routesMax}`] : [];
  return [...Routes.slice(0, routesMax), ...more, ...ports].join(", ");
}

/** The service's condition in one word. A job that works is "running". */
export function conditionText({ Mode, Condition }: OverviewService): string {
  return Mode === "job" && Condition === "healthy" ? "running" : Condition;
}

/** Running and wanted tasks. For a job without a running task, the completed and wanted ones. */
export function tasksText({ Job, Running, Desired }: OverviewService): string {
  if (Job === undefined) return `${Running}/${Desired}`;
  return Running > 0 ? `${Running}/${Job.Total - Job.Completed}` : `${Job.Completed}/${Job.Total}`;
}

/** The image's name without the registry and the path, which are the same for most of a cluster's images. */
export function imageText(image: string): string {
  return image.slice(image.lastIndexOf("/") + 1);
}

/** A stack's newest release, as "release 8 failed, 3 min ago · release 7 runs". */
export function releaseText(
  { Number, Result, Repeats, Since, Running }: OverviewRelease,
  now: number,
): string {
  const age = agoText(Date.parse(Since), now);
  const name = `release ${Number}${Repeats === undefined ? "" : ` (rollback to ${Repeats})`}`;
  if (Result === "under way") return `${name} under way for ${age}`;
  const text = `${name} ${Result}, ${age} ago`;
  if (Running === Number) return text;
  return `${text} · ${Running === undefined ? "services differ from it" : `release ${Running} runs`}`;
}

export function snapshotText({ CompleteAt }: OverviewSnapshots, now: number): string {
  return CompleteAt === undefined
    ? "no complete snapshot yet"
    : `last complete snapshot ${agoText(CompleteAt, now)} ago`;
}

/** The state of an update. Its message includes that, as in "update in progress". */
export function updateText({ State, Message }: NonNullable<OverviewService["Update"]>): string {
  return Message || State.replaceAll("_", " ");
}
