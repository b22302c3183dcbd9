/** Parsers of the labels `weft.schedule*`, and the times that an expression gives. Pure. */
import { Cron } from "croner";
import { messageOf } from "../../../base/errors.ts";
import { parser, wrong } from "./basic-values.ts";

/** An expression that lists every minute, hour and day is half as long. */
const EXPRESSION_LENGTH_MAX = 1_000;

/** Gives the first time after another one. Infinite without such a time. */
export function timesOf(expression: string, timezone: string): (timeMs: number) => number {
  // Without a function to call, croner sets no timer.
  const cron = new Cron(expression, { timezone, mode: "5-part" });
  return (timeMs) => cron.nextRun(new Date(timeMs))?.getTime() ?? Number.POSITIVE_INFINITY;
}

export function parseExpression(text: string): string {
  const cause = expressionFault(text);
  if (cause === undefined) return text.trim();
  throw wrong(
    text,
    `is not a schedule (${cause}): expected minute, hour, day, month and weekday, for example "0 3 * * *", or @daily`,
  );
}

function expressionFault(value: string): string | undefined {
  if (value.length > EXPRESSION_LENGTH_MAX) return "it is too long";
  if (/["']/.test(value)) return "it has quotes";
  // croner takes a text with a colon for a single date.
  if (value.includes(":")) return "it has a colon";
  const fields = value.match(/\S+/g)?.length ?? 0;
  if (fields !== 5 && !(fields === 1 && value.includes("@"))) return "it does not have five fields";
  try {
    return Number.isFinite(timesOf(value, "UTC")(0)) ? undefined : "no such day exists";
  } catch (error) {
    return messageOf(error).replace("CronPattern: ", "").replace(/\.$/, "");
  }
}

export const parseZone = parser(
  "is not a time zone: expected for example Europe/Berlin, America/New_York or UTC",
  (text) => {
    try {
      timeText(0, text);
      return text;
    } catch {
      return undefined;
    }
  },
);

/** As "2027-03-28 03:00". Swedish has the order of ISO 8601. */
export function timeText(timeMs: number, timeZone: string): string {
  return new Date(timeMs).toLocaleString("sv", {
    timeZone,
    dateStyle: "short",
    timeStyle: "short",
  });
}
