/** Reads lost requests from the output of curl and h2load. Pure. */

/** curl's format for one line after each request. Standard error has no buffer. */
export const CURL_FORMAT = "%{stderr}%{exitcode} %{http_code}\\n";

/** The reason if the request of this line was lost. */
export function curlLoss(line: string): string | undefined {
  const [error, status] = line.split(" ");
  if (error !== "0") return `error ${error}`;
  return status === "200" ? undefined : `status ${status}`;
}

/** Whether h2load's line, with `--verbose`, begins a good answer. */
export function isH2loadAnswer(line: string): boolean {
  return line.endsWith(":status: 200");
}

/**
 * The lost requests of an h2load that has ended. Its own number of failed requests includes those that it never sent. A
 * run without any request could not connect, which is one loss.
 */
export function h2loadLosses(output: string): number {
  const found = / (\d{1,9}) started, \d{1,9} done, (\d{1,9}) succeeded/.exec(output);
  if (found === null) throw new Error(`h2load printed no summary:\n${output}`);
  const [started, succeeded] = [Number(found[1]), Number(found[2])];
  return started === 0 ? 1 : started - succeeded;
}
