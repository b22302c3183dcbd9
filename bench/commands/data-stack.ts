/** The commands that look after a stack with data: maintenance, alerts, snapshots and removal. Docker Swarm has none of them. */
import { writeFileSync } from "node:fs";
import type { SnapshotListAnswer } from "../../src/daemon/api/weft/snapshots/snapshot-answers.ts";
import { NODE } from "../../src/lab/node-command.ts";
import { until } from "../../src/lab/until.ts";
import { IMAGE } from "./project.ts";
import { FILE, HOME, type Typed } from "./stopwatch.ts";
import { repeat, type Turn } from "./turn.ts";

const TITLES = {
  maintenance: "weft maintenance on",
  notify: "weft notify URL",
  enable: "weft snapshot enable",
  now: "weft snapshot now",
  list: "weft snapshot ls",
  restore: "weft snapshot restore",
  volume: "weft volume rm",
  removal: "weft rm --volumes",
} as const;
const RECEIVER_PORT = 8099;
const RECEIVER = `http.createServer((_, response) => response.end())
  .listen(${RECEIVER_PORT}, "127.0.0.1", () => console.log("listening"))`;

interface DataStack {
  readonly name: string;
  /** Each has one volume. */
  readonly services: number;
  readonly size: string;
}

export async function withData(turn: Turn, services: number): Promise<void> {
  if (!Object.values(TITLES).some(turn.isSelected)) return;
  const stack = { name: `data${services}`, services, size: `${services} volumes` };
  turn.watch.write(fileOf(stack));
  const deploy = `weft deploy -f ${FILE} --stack ${stack.name}`;
  await turn.watch.measure({ command: deploy, prints: [services, / create$/] });
  for (const step of [maintain, notify, snapshot, remove]) await step(turn, stack);
}

/** The first service runs on the worker. */
function fileOf({ name, services }: DataStack): string {
  const numbers = Array.from({ length: services }, (_, index) => index);
  const serviceOf = (number: number) => ({
    image: IMAGE,
    command: ["sh", "-c", "date >>/data/starts; exec httpd -f"],
    stop_signal: "SIGKILL",
    volumes: [`files-${number}:/data`],
    deploy: {
      labels: { "weft.http.host": `app-${number}.${name}.test`, "weft.http.port": "80" },
      placement: { constraints: number === 0 ? ["node.role==worker"] : [] },
    },
  });
  return JSON.stringify({
    services: Object.fromEntries(numbers.map((number) => [`app-${number}`, serviceOf(number)])),
    volumes: Object.fromEntries(numbers.map((number) => [`files-${number}`, {}])),
  });
}

function once(command: string, line: RegExp): Typed {
  return { command, prints: [1, line] };
}

async function maintain(turn: Turn, { name, services }: DataStack): Promise<void> {
  const [title, size] = [TITLES.maintenance, `${services} host names`];
  for (let round = 0; round < turn.rounds && turn.isSelected(title); round++) {
    await turn.type({ title, size, weft: once(`weft maintenance ${name} on`, /^The page is up/) });
    await turn.watch.measure(once(`weft maintenance ${name} off`, /is open to its clients/));
  }
}

async function notify(turn: Turn, { services }: DataStack): Promise<void> {
  if (!turn.isSelected(TITLES.notify)) return;
  const receiver = await turn.watch.cluster.manager.spawn([...NODE, "-e", RECEIVER]);
  await until(() => receiver.output().includes("listening"), { what: "the receiver of alerts" });
  const weft = once(`weft notify http://127.0.0.1:${RECEIVER_PORT}/`, /has accepted a test/);
  await repeat(turn, { title: TITLES.notify, size: `${services} services`, weft });
  await turn.watch.measure(once("weft notify off", /^Messages: +off/));
  await receiver.end();
}

async function snapshot(turn: Turn, { name, services, size }: DataStack): Promise<void> {
  const { enable, now, list, restore } = TITLES;
  if (![enable, now, list, restore].some(turn.isSelected)) return;
  const { cluster } = turn.watch;
  const type = (title: string, weft: Typed) => turn.type({ title, size, weft });
  writeFileSync(cluster.manager.path(`${HOME}/password`), "bench");
  await type(enable, {
    command: `${enable} /var/lib/repository-${name} --password-file ${HOME}/password`,
    prints: [services, new RegExp(`^${name}_files-`)],
  });
  for (let round = 0; round < turn.rounds; round++)
    await type(now, once(now, new RegExp(`state and ${services} volumes`)));
  const listing: Typed = { command: list, prints: [turn.rounds, /\(this\)/] };
  await repeat(turn, { title: list, size, weft: listing });
  if (turn.isSelected(restore)) {
    const { Snapshots } = (await cluster.call("GET", "/weft/snapshots")) as SnapshotListAnswer;
    await type(restore, once(`${restore} ${name} ${Snapshots[0]?.ID} --yes`, /are restored/));
  }
  await turn.watch.measure(once("weft snapshot disable", /takes no snapshots/));
}

async function remove({ watch, type }: Turn, { name, services, size }: DataStack): Promise<void> {
  const { cluster } = watch;
  const worker = cluster.hosts.at(-1) ?? cluster.manager;
  await cluster.docker(cluster.manager, ["service", "rm", `${name}_app-0`]);
  const isGone = async () =>
    (await worker.engineOk(["ps", "-aq", `--filter=volume=${name}_files-0`])) === "";
  await cluster.until(isGone, "the first service's container to be removed");
  const deleted = /^Deleted volume /;
  const one = once(`weft volume rm ${name}_files-0 ${worker.name} --yes`, deleted);
  await type({ title: TITLES.volume, size, weft: one });
  const command = `weft rm ${name} --volumes --yes`;
  await type({ title: TITLES.removal, size, weft: { command, prints: [services - 1, deleted] } });
}
