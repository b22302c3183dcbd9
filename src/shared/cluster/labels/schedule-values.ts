/** Parsers of the labels `weft.schedule*`. Pure. */

import { messageOf } from "../../../base/errors.ts";
import { nextTimeOf } from "../services/schedule-times.ts";
import { parser, wrong } from "./basic-values.ts";

/** An expression that lists every minute, hour and day is half as long. */
const EXPRESSION_LENGTH_MAX = 1_000;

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
    return Number.isFinite(nextTimeOf(value, () => 0, 0)) ? undefined : "no such day exists";
  } catch (error) {
    return messageOf(error).replace("CronPattern: ", "").replace(/\.$/, "");
  }
}

export const parseZone = parser(
  "is not a time zone: expected for example Europe/Berlin, America/New_York or UTC",
  (text) => {
    try {
      new Date(0).toLocaleString("en", { timeZone: text });
      return text;
    } catch {
      return undefined;
    }
  },
);
