/** Follows docs/start/from-traefik.md with a real Traefik, under requests. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { until } from "../../../src/lab/until.ts";
import { TRAEFIK } from "../../soak/stacks/places.ts";
import { exampleFile } from "../../support/manual/examples.ts";
import { Guide } from "../../support/manual/guide.ts";
import type { OwnState } from "../../support/own-state.ts";
import { startPebble } from "../../support/pebble.ts";
import { type Swarm, weft } from "../../support/swarm.ts";

const NAME = "blog.example.com";
const WAIT = { timeoutMs: 300_000, intervalMs: 500 };
const BLOG = `process.on("SIGTERM", () => process.exit());
require("http").createServer({ keepAliveTimeout: 0 }, ({ headers }, response) => response.end(headers["x-real-ip"])).listen(80);`;
const HAS_ROUTE = `require('http').get({ host: '127.0.0.1', headers: { host: '${NAME}' } }, (r) => process.exit(+(r.statusCode !== 200)))`;

/** The lab has Traefik's program, but not its image. A fixed delay would depend on the machine's speed. */
const IN_THE_LAB = {
  "image: traefik:v3.7":
    "image: node\n    entrypoint: [/traefik, --global.checknewversion=false, --providers.swarm.refreshseconds=2s]",
  "volumes:": `volumes:\n      - ${TRAEFIK}:/traefik:ro`,
  '[CMD, sleep, "5"]': `[CMD, node, -e, "${HAS_ROUTE}"] # new\n      interval: 5s # new\n      retries: 100`,
};

/** Kept connections to each port of a node. Several make it likelier that a request meets the close of an idle one. */
const KEPT = 12;

/** Asks each node over HTTP and HTTPS until a file exists, and prints the different answers. It repeats no request. */
const CLIENT = `const [file, kept, ...nodes] = process.argv.slice(1), answers = new Set();
const hosts = nodes.flatMap((node) => Array(kept === "kept" ? ${KEPT} : 1).fill(node));
for (const host of hosts) for (const { Agent, get } of [require("http"), require("https")]) {
  const options = { host, agent: new Agent({ keepAlive: kept === "kept" }), headers: { host: "${NAME}" }, rejectUnauthorized: false };
  const next = (answer) => answers.add(answer) && !require("fs").existsSync(file) && setTimeout(ask, 100);
  const ask = () => get({ ...options, signal: AbortSignal.timeout(90000) }, async (response) => {
    next(response.statusCode + " " + (await response.toArray()).join(""));
    require("fs").writeFileSync(file + ".begun", "");
  }).on("error", function ({ message }) {
    next([new Date().toISOString(), this.protocol, host, this.reusedSocket ? "kept" : "new", message].join(" "));
  });
  ask();
}
process.on("exit", () => console.log(JSON.stringify([...answers])));`;

export async function moveFromTraefik(swarm: Swarm, own: OwnState): Promise<void> {
  for (const name of ["edge", "blog"]) own.name(name);
  own.defer(() => weft(swarm.manager, "acme", "disable"));
  const client = swarm.client();
  // In host mode only Traefik's own node answers.
  let addresses = [swarm.manager.ip];
  const served = async (...flags: string[]) => {
    for (const ip of addresses) {
      const curl = [
        "curl",
        "-fsS",
        "-m",
        "20",
        ...flags,
        "--connect-to",
        `::${ip}:`,
        `https://${NAME}`,
      ];
      await until(() => client.execOk(curl), { what: `${NAME} at ${ip}`, ...WAIT });
    }
  };
  const withoutLoss = async (connections: "new" | "kept", steps: () => Promise<void>) => {
    const file = `/run/stop-${connections}-${addresses.length}`;
    const load = client.execOk([process.execPath, "-e", CLIENT, file, connections, ...addresses], {
      timeoutMs: 900_000,
    });
    await until(() => client.execOk(["ls", `${file}.begun`]), {
      what: "the first answer",
      ...WAIT,
    });
    await steps().finally(() => writeFileSync(client.path(file), ""));
    const answers: string[] = JSON.parse(await load);
    assert.deepEqual(
      answers.filter((answer) => answer !== "308 "),
      [`200 ${client.ip}`],
    );
  };

  await deployEarlierState(swarm);
  await using pebble = await startPebble(client, swarm.host(2).ip);
  writeFileSync(swarm.manager.path("/run/root.pem"), pebble.roots);
  const account = [
    "--email=me@example.com",
    "--agree",
    `--directory=${pebble.directory}`,
    "--ca=/run/root.pem",
  ];
  assert.equal((await weft(swarm.manager, "acme", "enable", ...account)).code, 0);
  await served("-k");
  const guide = new Guide("start/from-traefik.md", swarm.lab, { replace: IN_THE_LAB });
  await withoutLoss("new", () => guide.run("Prepare Traefik"));
  addresses = swarm.hosts.map(({ ip }) => ip);
  await served("-k");
  await withoutLoss("new", async () => {
    await withoutLoss("kept", () => guide.run("Hand over the ports"));
    await guide.run("Move a service");
    await served("--cacert", pebble.issuedRoot);
    await guide.finish();
    await served("--cacert", pebble.issuedRoot);
  });
}

/** The page's stack in host mode and without its new lines, and a service behind it. */
async function deployEarlierState(swarm: Swarm): Promise<void> {
  let stack = exampleFile("start/from-traefik.md", "edge.yml");
  for (const [text, own] of Object.entries(IN_THE_LAB)) stack = stack.replace(text, own);
  const stdin = stack
    .replaceAll(/^.* # new\n/gm, "")
    .replaceAll(/"(\d+):\1"/g, "{ target: $1, published: $1, mode: host }");
  await swarm.manager.dockerOk(["stack", "deploy", "--resolve-image=never", "-c", "-", "edge"], {
    stdin,
  });
  const labels = [
    ...["enable=true", "swarm.lbswarm=true", "swarm.network=edge_default"],
    ...[
      `http.routers.blog.rule=Host(\`${NAME}\`)`,
      "http.services.blog.loadbalancer.server.port=80",
    ],
  ].map((label) => `--label=traefik.${label}`);
  await swarm.create("blog", "--network=edge_default", ...labels, "node", "-e", BLOG);
}
