/** `weft docker-socket` */
import { API_SOCKET, engineSocketOf } from "../../base/net/engine-socket.ts";
import type { Command } from "./command.ts";
import { stayOnThisHost } from "./connection/local-commands.ts";
import { DAEMON_OPTIONS, readHostOptions } from "./options/daemon-options.ts";
import type { OptionTable } from "./options/options.ts";

const OPTIONS = {
  config: DAEMON_OPTIONS.config,
  host: { ...DAEMON_OPTIONS.host, help: "the daemon's sockets" },
  "docker-host": DAEMON_OPTIONS["docker-host"],
} as const satisfies OptionTable;

export const dockerSocketCommand: Command = {
  summary: "Choose which API answers at /var/run/docker.sock",
  operands: "[cluster|engine]",
  actions: {
    "": { options: ["config", "docker-host"] },
    cluster: { options: ["config", "docker-host", "host"] },
    engine: { options: ["config", "docker-host"] },
  },
  description: [
    "After 'weft docker-socket cluster', the docker command and other programs reach the cluster without DOCKER_HOST. Weft passes everything that is not about the cluster on to the Docker Engine, which also answers at /var/run/docker-engine.sock.",
    "'weft docker-socket engine' undoes this. Both work at once, without a restart, and last. While Weft is stopped, the Docker Engine answers. Without an operand the command prints who answers now. Needs root.",
  ],
  options: OPTIONS,
  async run(words) {
    const [first, ...rest] = words;
    const api = first === "cluster" || first === "engine" ? first : undefined;
    const options = readHostOptions(OPTIONS, api === undefined ? words : rest);
    stayOnThisHost(options.host);
    const path = options["docker-host"].replace(/^unix:\/\//, "");
    const { DockerSocket } = await import("../../daemon/host/docker-socket.ts");
    const socket = new DockerSocket({ path });
    if (api !== undefined) {
      if (process.getuid?.() !== 0) throw new Error("needs root");
      if (api === "cluster" && !options.host.includes(`unix://${API_SOCKET}`)) {
        throw new Error(
          `the daemon does not listen at ${API_SOCKET}: add unix://${API_SOCKET} to its --host`,
        );
      }
      socket.choose(api);
      if (api === "engine") socket.release();
      else if (await isDaemonUp()) socket.take();
    }
    const waits = socket.isWanted && !socket.isTaken ? ", until the weft daemon runs" : "";
    const engine = `The Docker Engine answers at ${engineSocketOf(path)}${waits}\n`;
    process.stdout.write(socket.isTaken ? `Weft answers at ${path}\n${engine}` : engine);
    return 0;
  },
};

/** A connection alone proves nothing, because systemd keeps the socket of a stopped daemon. */
async function isDaemonUp(): Promise<boolean> {
  const { askDaemon } = await import("./ask-daemon.ts");
  return await askDaemon(`unix://${API_SOCKET}`, "/weft/node").then(
    () => true,
    () => false,
  );
}
