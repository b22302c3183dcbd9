/** The clients that are programs of their own. They repeat a request only where they do so by default. */
import { spawn } from "node:child_process";
import { join } from "node:path";
import { createInterface } from "node:readline";
import {
  BODY,
  type Client,
  eachConnection,
  PAUSE_MS_MAX,
  randomPause,
  TIMEOUT_MS,
  urlOf,
} from "./client.ts";
import { CURL_FORMAT, curlLoss, h2loadLosses, isH2loadAnswer } from "./outputs.ts";

/** curl and h2load have no random pauses. This rate is about that of the other clients. */
const REQUESTS_PER_SECOND = 3;
/** More requests than any update leaves time for. */
const REQUESTS = 10_000;
const TIMEOUT_SECONDS = `${TIMEOUT_MS / 1_000}`;
/** Any small file does as h2load's body. */
const BODY_FILE = "/etc/hostname";

export const curlClient = eachConnection(async (target, report) => {
  const argv = [
    ...["curl", "--silent", target.protocol === "HTTP/2" ? "--http2" : "--http1.1"],
    ...["--cacert", target.certificate, "--max-time", TIMEOUT_SECONDS, "--data", BODY],
    ...["--rate", `${REQUESTS_PER_SECOND}/s`, "--write-out", CURL_FORMAT],
    `${urlOf(target)}?[1-${REQUESTS}]`,
  ];
  for await (const line of linesOf(argv, "stderr")) report(curlLoss(line));
  throw new Error("curl has ended");
});

/** h2load ends with its connection, so a new one starts then. */
export const h2loadClient = eachConnection(async (target, report) => {
  const argv = [
    ...["h2load", "--verbose", "--requests", `${REQUESTS}`, "--rps", `${REQUESTS_PER_SECOND}`],
    ...["--connection-inactivity-timeout", TIMEOUT_SECONDS, "--data", BODY_FILE, urlOf(target)],
  ];
  for (;;) {
    let output = "";
    for await (const line of linesOf(argv, "stdout")) {
      if (isH2loadAnswer(line)) report();
      else output += `${line}\n`;
    }
    for (let lost = h2loadLosses(output); lost > 0; lost--) report("no answer");
    await randomPause();
  }
});

export const requestsClient: Client = async (target, connections, report) => {
  const argv = [
    ...["/usr/bin/python3", join(import.meta.dirname, "sessions.py"), urlOf(target)],
    ...[target.certificate, BODY, `${connections}`, `${PAUSE_MS_MAX / 1_000}`, TIMEOUT_SECONDS],
  ];
  for await (const line of linesOf(argv, "stdout")) {
    const [connection, loss] = JSON.parse(line) as [number, string | null];
    report(connection, loss ?? undefined);
  }
  throw new Error("Python has ended");
};

/** The program ends with this process. */
function linesOf(argv: readonly string[], stream: "stdout" | "stderr"): AsyncIterable<string> {
  const child = spawn("setpriv", ["--pdeathsig", "KILL", ...argv]);
  if (stream === "stdout") child.stderr.pipe(process.stderr);
  else child.stdout.resume();
  return createInterface(child[stream]);
}
