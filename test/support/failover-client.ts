/**
 * A client that knows all hosts and asks the next one when one does not answer, as a load balancer or a browser does with
 * several addresses. Measures the longest time without an answer.
 */
import { get } from "node:http";
import { setTimeout } from "node:timers/promises";
import { NODE } from "../../src/lab/node-command.ts";
import type { Place } from "../../src/lab/place.ts";
import { until } from "../../src/lab/until.ts";

/** Long enough for an answer on a busy machine. */
const TIMEOUT_MS = 2_000;
const PAUSE_MS = 20;

export interface Failover {
  /** The requests that were answered, and the longest time between two of them. */
  counts(): { readonly answered: number; readonly longestGapMs: number };
  /** Waits for more answers, so that the client has seen the last change. */
  more(): Promise<void>;
  stop(): Promise<void>;
}

/** Resolves after the first answer. `urls` are one for each host. */
export async function startFailover(place: Place, urls: readonly string[]): Promise<Failover> {
  const worker = await place.spawn([...NODE, import.meta.filename, ...urls]);
  const counts = () => {
    const last = worker.output().trimEnd().split("\n").at(-1) ?? "";
    if (!last.startsWith("{")) return { answered: 0, longestGapMs: 0 };
    return JSON.parse(last) as { answered: number; longestGapMs: number };
  };
  const more = async () => {
    const goal = counts().answered + 20;
    await until(() => counts().answered >= goal, { what: "answers from any host" });
  };
  await more();
  return { counts, more, stop: async () => void (await worker.end("SIGKILL")) };
}

async function isAnswered(url: string): Promise<boolean> {
  return await new Promise((resolve) => {
    const request = get(url, { agent: false, timeout: TIMEOUT_MS }, (response) => {
      response.resume();
      response.once("end", () => resolve(response.statusCode === 200));
      response.once("error", () => resolve(false));
    });
    request.once("timeout", () => request.destroy());
    request.once("error", () => resolve(false));
  });
}

async function ask(urls: readonly string[]): Promise<never> {
  let [at, answered, longestGapMs] = [0, 0, 0];
  let lastMs: number | undefined;
  for (;;) {
    if (await isAnswered(urls[at % urls.length] ?? "")) {
      const now = performance.now();
      longestGapMs = Math.max(longestGapMs, Math.round(now - (lastMs ?? now)));
      lastMs = now;
      answered += 1;
      if (answered % 10 === 0) console.log(JSON.stringify({ answered, longestGapMs }));
      await setTimeout(PAUSE_MS);
    } else at += 1;
  }
}

if (import.meta.main) await ask(process.argv.slice(2));
