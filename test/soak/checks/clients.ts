/** Runs programs/client.ts on the LAN, on each node, and in a plain container of each node. */
import type { Host } from "../../../src/lab/host.ts";
import type { Lab } from "../../../src/lab/lab.ts";
import type { Machine } from "../../../src/lab/machine.ts";
import { NODE } from "../../../src/lab/node-command.ts";
import { answersPing, unixHttp } from "../../../src/lab/unix-http.ts";
import { until } from "../../../src/lab/until.ts";
import type { Call, Outcome } from "../programs/client.ts";
import { FRONT, PROGRAMS } from "../stacks/places.ts";

const PROGRAM = `${PROGRAMS}/client.ts`;
const SOCKETS = "/run/soak";
const CONTAINER = "client";

export class Client {
  readonly kind: "lan" | "node" | "container";
  readonly name: string;
  readonly #socket: string;
  readonly #start: (socket: string) => Promise<unknown>;
  readonly #machine: Machine;

  private constructor(
    kind: Client["kind"],
    machine: Machine,
    start: (socket: string) => Promise<unknown>,
  ) {
    this.kind = kind;
    this.name = kind === "container" ? `a container on ${machine.name}` : machine.name;
    this.#socket = `${SOCKETS}/${kind}.sock`;
    this.#machine = machine;
    this.#start = start;
  }

  static allOf(lab: Lab): { readonly lan: Client; readonly inside: readonly Client[] } {
    const on = (kind: Client["kind"], machine: Machine) =>
      new Client(kind, machine, (socket) => machine.spawn([...NODE, PROGRAM, socket]));
    const inside = lab.hosts.flatMap((host) => [
      on("node", host),
      new Client("container", host, (socket) => runContainer(host, socket)),
    ]);
    return { lan: on("lan", lab.client()), inside };
  }

  /** Starts the program first if it does not run, as after a reboot. */
  async call(call: Call): Promise<readonly Outcome[]> {
    const socket = this.#machine.path(this.#socket);
    if (!(await answersPing(socket))) {
      await this.#machine.execOk(["mkdir", "-p", SOCKETS]);
      await this.#start(this.#socket);
      await until(() => answersPing(socket), {
        what: `the client of ${this.name}`,
        intervalMs: 200,
      });
    }
    return await this.#post(call);
  }

  /** Starts nothing. The requests fail while an operation has ended the program or its host. */
  callIfRunning(call: Call): Promise<readonly Outcome[]> {
    if (this.kind === "lan") return this.#post(call);
    return this.#post(call).catch(() =>
      call.requests.map(() => ({ kind: "failure", error: "the client is away" }) as const),
    );
  }

  async #post(call: Call): Promise<readonly Outcome[]> {
    const { body } = await unixHttp(this.#machine.path(this.#socket), {
      method: "POST",
      path: "/",
      body: JSON.stringify(call),
    });
    return JSON.parse(body) as readonly Outcome[];
  }
}

async function runContainer(host: Host, socket: string): Promise<void> {
  const mounts = ["--volume", `${PROGRAMS}:${PROGRAMS}:ro`, "--volume", `${SOCKETS}:${SOCKETS}`];
  const run = ["run", "--detach", "--name", CONTAINER, "--network", FRONT, ...mounts];
  const replace = async () => {
    await host.docker(["rm", "--force", CONTAINER]);
    return await host.dockerOk([...run, "node", PROGRAM, socket]);
  };
  await until(replace, { what: `a container on ${host.name}` });
}
