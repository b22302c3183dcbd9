/** `queue` hands out jobs, numbers here, and keeps their results. `worker` squares them. */
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { text } from "node:stream/consumers";

const password = readFileSync("/run/secrets/password", "utf8").trim();
/** Each job is for one of the workers, so all take part on a machine of any speed. */
const WORKERS = 3;
const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

function serve() {
  const jobs = [];
  const results = [];
  const take = (slot) => {
    const at = jobs.findIndex((job) => (job % WORKERS) + 1 === Number(slot));
    return at < 0 ? "" : jobs.splice(at, 1)[0];
  };
  createServer(async (request, response) => {
    const body = await text(request);
    const isWorker = request.headers.authorization === password;
    if (request.url === "/jobs" && request.method === "POST") jobs.push(...body.split(" "));
    else if (request.url === "/results" && request.method === "GET")
      response.write(results.join("\n"));
    else if (!isWorker) response.statusCode = 401;
    else if (request.url === "/results") results.push(body);
    else response.write(take(request.headers.slot));
    response.end();
  }).listen(6100);
}

async function work() {
  const { QUEUE = "", SLOT = "" } = process.env;
  const headers = { authorization: password, slot: SLOT };
  const next = await fetch(`${QUEUE}/next`, { headers });
  const job = await next.text();
  if (job === "") return void (await pause(100));
  await fetch(`${QUEUE}/results`, { method: "POST", headers, body: `${SLOT} ${Number(job) ** 2}` });
}

if (process.argv[2] === "queue") serve();
// The queue may start after its workers. A worker that cannot reach it ends, and is started again.
else for (;;) await work();
