/** The lines of `/weft/logs`, and their order. Pure. */
import { stripVTControlCharacters } from "node:util";

export interface LogLine {
  /** In UTC with nine decimals, so that the order of the texts is that of the times. */
  readonly time: string;
  readonly taskID: string;
  /** As "shop_web.1@n2". */
  readonly source: string;
  /** The Engine splits a long line. Only its last part ends with a newline. */
  readonly data: Buffer;
}

const PREFIX = /^(\d{4}-\d\d-\d\dT[\d:]{8})(?:\.(\d{1,9}))?Z (\w+) (\S+) /;
const PREFIX_BYTES_MAX = 1_024;
const NEWLINE = 10;

/** Undefined for the daemon's own errors, which have no time. */
export function parseLine(frame: Uint8Array): LogLine | undefined {
  const bytes = Buffer.from(frame);
  const match = PREFIX.exec(bytes.toString("utf8", 0, PREFIX_BYTES_MAX));
  if (match === null) return undefined;
  const [prefix, seconds, fraction = "", taskID = "", source = ""] = match;
  const data = bytes.subarray(Buffer.byteLength(prefix));
  return { time: `${seconds}.${fraction.padEnd(9, "0")}Z`, taskID, source, data };
}

export function byTime(a: LogLine, b: LogLine): number {
  return Number(a.time > b.time) - Number(a.time < b.time);
}

export function isWhole({ data }: LogLine): boolean {
  return data.at(-1) === NEWLINE;
}

/** The lines with their parts joined, without the control characters that a program could send to the terminal. */
export function formatLines(lines: readonly LogLine[]): string {
  const whole: { readonly first: LogLine; readonly parts: Buffer[] }[] = [];
  for (const line of lines) {
    const last = whole.at(-1);
    const continues =
      last?.first.taskID === line.taskID &&
      last.first.time === line.time &&
      last.parts.at(-1)?.at(-1) !== NEWLINE;
    if (continues) last.parts.push(line.data);
    else whole.push({ first: line, parts: [line.data] });
  }
  const texts = whole.map(({ first: { time, source }, parts }) => {
    const line = `${time.slice(0, 23)}Z ${source} | ${Buffer.concat(parts)
      .toString()
      .replace(/\r?\n$/, "")}`;
    return `${stripVTControlCharacters(line).replaceAll(/(?!\t)\p{Cc}/gu, " ")}\n`;
  });
  return texts.join("");
}
