/** A time zone's offsets from UTC, as its zone file gives them (RFC 9636). Pure. */

export interface ZoneRules {
  /** The offset before the first change, in seconds east of UTC. */
  readonly first: number;
  /** Seconds since the epoch, with the offset from then on. The earliest comes first. */
  readonly changes: readonly (readonly [at: number, offset: number])[];
  /** The rule after the last change, as "CET-1CEST,M3.5.0,M10.5.0/3". If it is empty, the last offset stays. */
  readonly rule: string;
}

const HEADER_BYTES = 44;
const TYPE_BYTES = 6;

/** Undefined for another or a damaged file, and for a rule that `offsetAt` cannot follow. */
export function decodeZoneFile(file: Buffer): ZoneRules | undefined {
  if (!/^TZif[2-9]/.test(file.toString("latin1", 0, 5))) return undefined;
  try {
    // The first block has the same data with times of 32 bits.
    const { changes, times, types, end } = blockAt(file, blockAt(file, 0, 4).end, 8);
    const [, rule] = /^\n(.*)\n$/.exec(file.toString("latin1", end)) ?? [];
    if (rule === undefined || (rule !== "" && !RULE.test(rule))) return undefined;
    const offsetOf = (type: number) => file.readInt32BE(types + type * TYPE_BYTES);
    const changeAt = (index: number) =>
      [
        Number(file.readBigInt64BE(times + index * 8)),
        offsetOf(file.readUInt8(times + changes * 8 + index)),
      ] as const;
    return {
      first: offsetOf(0),
      changes: Array.from({ length: changes }, (_, index) => changeAt(index)),
      rule,
    };
  } catch (error) {
    if (error instanceof RangeError) return undefined;
    throw error;
  }
}

function blockAt(file: Buffer, start: number, timeBytes: number) {
  const count = (index: number) => file.readUInt32BE(start + 20 + 4 * index);
  const [flags, leaps, changes] = [count(0) + count(1), count(2), count(3)];
  const times = start + HEADER_BYTES;
  const types = times + changes * (timeBytes + 1);
  const end = types + count(4) * TYPE_BYTES + count(5) + leaps * (timeBytes + 4) + flags;
  return { changes, times, types, end };
}

/** In seconds east of UTC, at a time in seconds since the epoch. */
export function offsetAt({ first, changes, rule }: ZoneRules, at: number): number {
  const index = changes.findLastIndex(([since]) => since <= at);
  if (index === changes.length - 1 && rule !== "") return offsetByRule(rule, at);
  return changes[index]?.[1] ?? first;
}

const NAME = "(?:[A-Za-z]+|<[^>]+>)";
const TIME = String.raw`[+-]?\d{1,3}(?::\d\d){0,2}`;
const DAY = String.raw`M\d\d?\.[1-5]\.[0-6](?:/${TIME})?`;
/** The form of POSIX's TZ that the time zone database uses. */
const RULE = new RegExp(`^${NAME}(${TIME})(?:${NAME}(${TIME})?,(${DAY}),(${DAY}))?$`);

function offsetByRule(rule: string, at: number): number {
  const [, standardText = "0", summerText, start, end] = RULE.exec(rule) ?? [];
  // POSIX counts westwards.
  const standard = 0 - secondsOf(standardText);
  if (start === undefined || end === undefined) return standard;
  const summer = summerText === undefined ? standard + 3_600 : 0 - secondsOf(summerText);
  const year = new Date((at + standard) * 1_000).getUTCFullYear();
  const [from, to] = [localTimeOf(start, year) - standard, localTimeOf(end, year) - summer];
  const isSummer = from < to ? at >= from && at < to : at >= from || at < to;
  return isSummer ? summer : standard;
}

/** "M3.5.0/2" is the last Sunday of March at 02:00. */
function localTimeOf(day: string, year: number): number {
  const [date = "", time = "2"] = day.slice(1).split("/");
  const [month = 1, week = 1, weekday = 0] = date.split(".").map(Number);
  const first = 1 + ((weekday - new Date(Date.UTC(year, month - 1, 1)).getUTCDay() + 7) % 7);
  const wanted = first + 7 * (week - 1);
  const daysInMonth = new Date(Date.UTC(year, month, 0)).getUTCDate();
  const found = wanted > daysInMonth ? wanted - 7 : wanted;
  return Date.UTC(year, month - 1, found) / 1_000 + secondsOf(time);
}

function secondsOf(time: string): number {
  const [hours = 0, minutes = 0, seconds = 0] = time.replace(/^[+-]/, "").split(":").map(Number);
  return (time.startsWith("-") ? -1 : 1) * (hours * 3_600 + minutes * 60 + seconds);
}
