/** `make lab`: three hosts with Engine and daemon, until Ctrl-C. */
import { messageOf } from "../base/errors.ts";
import type { Host } from "./host.ts";
import { IMAGE_NAMES } from "./images.ts";
import { Lab } from "./lab.ts";
import { interruption, stayUp } from "./stay-up.ts";

/** All but the largest ones, which only tests and benchmarks need. */
const IMAGES = IMAGE_NAMES.filter((name) => !["node", "caddy", "postgres"].includes(name));

const say = (line: string) => process.stdout.write(`${line}\n`);

const interrupted = interruption();
try {
  say("Starting three hosts, each with its own Docker Engine and its own Weft daemon …");
  await using lab = await Lab.create({ hosts: 3, clients: 1, ipv6: true, images: IMAGES });
  await Promise.all(lab.hosts.map((host) => host.startDaemon()));
  say(manual(lab));
  await stayUp(interrupted);
  say("\nRemoving the lab …");
} catch (error) {
  process.stderr.write(`lab: ${messageOf(error)}\n`);
  process.exitCode = 1;
}

/** The commands for another terminal. */
function manual(lab: Lab): string {
  const [first] = lab.hosts;
  const hosts = lab.hosts.map((host) => `  ${host.name}  ${host.ip}  ${host.ipv6}`);
  const client = lab.client();
  return `
${hosts.join("\n")}
  ${client.name}  ${client.ip}  ${client.ipv6}  (a client outside the cluster)

From another terminal, as root:
  docker -H unix://${first?.weftSocket} swarm init --advertise-addr ${first?.ip}
  docker -H unix://${first?.engineSocket} ps          # the host's own Engine
${lab.hosts.map((host) => `  ${consoleOf(host)}            # a shell on ${host.name}`).join("\n")}
  ${consoleOf(client)} curl http://${first?.ip}:8080/

A host's shell has the README's commands, including \`weft\`.
Images on every host: ${IMAGES.join(", ")}. Logs: ${lab.runDir}/*/*.log
Ctrl-C removes everything.`;
}

function consoleOf(machine: Pick<Host, "runDir">): string {
  return `sh ${machine.runDir}/enter`;
}
