/** The message about some events. Pure. */
import { plainLine } from "../../base/text/plain-text.ts";
import { command } from "../../base/text/shell-command.ts";
import type { AlertEvent, Message } from "../store/records/alert-records.ts";

/** The length of a message's lines. Further events are counted. Discord refuses a text above 2,000 characters. */
const LINES_LENGTH_MAX = 1_600;
const LINE_LENGTH_MAX = 300;
/** The number of events in a body. Further ones are left out, because ntfy's templates read a body of limited size. */
const EVENTS_MAX = 40;

export function alertMessage(
  cluster: string,
  events: readonly AlertEvent[],
  nowMs: number,
): Message {
  const time = new Date(nowMs).toISOString();
  const title = inert(`Weft on ${cluster}, ${time.slice(0, 16).replace("T", " ")} UTC`);
  let length = title.length;
  const all = events.map((event) => inert(lineOf(event)));
  const lines = all.filter((line) => (length += line.length + 1) <= LINES_LENGTH_MAX);
  const text = [
    title,
    ...lines,
    ...(lines.length < all.length ? [`… and ${all.length - lines.length} more`] : []),
    ...(events.some(({ event }) => event === "problem")
      ? ["'weft why' has the details and the fixes."]
      : []),
  ].join("\n");
  return { text, cluster, time, events: events.slice(0, EVENTS_MAX) };
}

function lineOf(event: AlertEvent): string {
  switch (event.event) {
    case "test":
      return "This is a test. The cluster posts its problems here.";
    case "release-failed": {
      const { stack, release, service, user, undone } = event;
      const who = user && ` by ${user}`;
      const result = undone ? "is undone" : "is not undone";
      return `Release ${release} of ${stack}${who} has failed in ${service}, and ${result}. ${command("weft", "releases", stack)} has the reason.`;
    }
    case "problem":
    case "ended": {
      const { about, name, severity, text } = event;
      const word =
        event.event === "ended" ? "Ended" : severity === "failing" ? "Problem" : "Warning";
      return `${word}: ${about === "cluster" ? "" : `${about} ${name}: `}${text}`;
    }
  }
}

/**
 * One line that mentions nobody. Mattermost and Discord read `@name`, Slack and Mattermost `<!channel>`, and Slack decodes
 * `&lt;`. A space without width separates the first and the last from their words.
 */
function inert(line: string): string {
  return plainLine(line, LINE_LENGTH_MAX)
    .replaceAll(/[@&]/g, "$&\u200b")
    .replaceAll("<", "‹")
    .replaceAll(">", "›");
}
