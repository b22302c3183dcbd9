/** Three hosts with a task each, two floating addresses, and clients that keep their connections. */
import { type ChildProcess, spawn } from "node:child_process";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { killChild } from "../../../src/base/process/kill-child.ts";
import { NODE } from "../../../src/lab/node-command.ts";
import { until } from "../../../src/lab/until.ts";
import { KEPT_CLIENT, KEPT_SERVER, KeptClients } from "../../support/kept/kept-clients.ts";
import { CLIENT, type Host, inNamespace, LAN, Lab } from "../datapath/lab.ts";
import { Mesh } from "../datapath/mesh.ts";
import { FLOATING, Moves } from "./moves.ts";

export const PORT = 7007;
const TARGET_PORT = 7;
const TASKS = [
  { name: "a1", host: "h1", address: "10.255.0.9" },
  { name: "b1", host: "h2", address: "10.255.0.10" },
  { name: "c1", host: "h3", address: "10.255.0.11" },
] as const;

export class FloatingLab implements AsyncDisposable {
  readonly lab: Lab;
  readonly clients: KeptClients;
  readonly moves: Moves;
  readonly #mesh: Mesh;
  readonly #started: AsyncDisposableStack;
  #lastClient = 200;

  private constructor(
    mesh: Mesh,
    moves: Moves,
    clients: KeptClients,
    started: AsyncDisposableStack,
  ) {
    this.lab = mesh.lab;
    this.#mesh = mesh;
    this.clients = clients;
    this.moves = moves;
    this.#started = started;
  }

  /** `hook`: for flow offload, or none without it. */
  static async make(hook: "newest" | "none"): Promise<FloatingLab> {
    await using started = new AsyncDisposableStack();
    const directory = await mkdtemp(join(tmpdir(), "weft-floating-"));
    started.defer(() => rm(directory, { recursive: true, force: true }));
    const lab = started.use(await Lab.make());
    const { namespace } = await lab.client("client", CLIENT);
    started.adopt(runIn(namespace, [KEPT_CLIENT, join(directory, "clients")]), killChild);
    const mesh = new Mesh(lab, TASKS);
    await mesh.startTasks();
    for (const host of lab.hosts) host.startDaemon("iptables", hook);
    await Promise.all(
      TASKS.map(({ name }) => serve(started, mesh.place(name).namespace, TARGET_PORT, name)),
    );
    await publish(mesh);
    const moves = await Moves.begin(lab, mesh, namespace);
    const clients = await KeptClients.at(join(directory, "clients"));
    return new FloatingLab(mesh, moves, clients, started.move());
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#started.disposeAsync();
  }

  /** Gives the clients another address, whose connections meet no socket or conntrack entry of an earlier test. */
  async newClientAddress(): Promise<string> {
    const address = `${LAN}.${++this.#lastClient}`;
    await this.moves.onClient("ip", "address", "add", `${address}/24`, "dev", "eth0");
    return address;
  }

  /** Takes the task out of the mesh while `work` runs. */
  async without<Result>(task: string, work: () => Promise<Result>): Promise<Result> {
    await publish(this.#mesh, task);
    try {
      return await work();
    } finally {
      await publish(this.#mesh);
    }
  }

  /** Starts a server on the host itself, with the host's name. */
  async serveOn(host: Host, port: number): Promise<void> {
    await serve(this.#started, host.namespace, port, host.name);
  }
}

async function publish(mesh: Mesh, absent?: string): Promise<void> {
  mesh.publish(
    PORT,
    TASKS.map(({ name }) => name).filter((name) => name !== absent),
  );
  const ipv6Ports = [`tcp/${TARGET_PORT}`, `udp/${TARGET_PORT}`];
  for (const [port, service] of mesh.services) {
    const ports = service.ports.map((one) => ({ ...one, targetPort: TARGET_PORT }));
    const endpoints = service.endpoints.map((one) => ({ ...one, ipv6Ports }));
    mesh.services.set(port, { ...service, ports, endpoints, floating: FLOATING });
  }
  await mesh.apply();
}

async function serve(
  started: AsyncDisposableStack,
  namespace: string,
  port: number,
  name: string,
): Promise<void> {
  started.adopt(runIn(namespace, [KEPT_SERVER, `${port}`, name]), killChild);
  const sockets = () => inNamespace(namespace, ["ss", "-Hltun", `sport = ${port}`]);
  const listens = async () => (await sockets()).trim().split("\n").length === 2;
  await until(listens, { what: `${name} to listen`, timeoutMs: 60_000 });
}

/** The kernel ends the program when the test is killed. */
function runIn(namespace: string, args: readonly string[]): ChildProcess {
  const command = ["netns", "exec", namespace, "setpriv", "--pdeathsig", "KILL", ...NODE, ...args];
  return spawn("ip", command, { stdio: ["ignore", "inherit", "inherit"] });
}
