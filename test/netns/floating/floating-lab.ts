/** Three hosts with a task each, and clients that keep their connections. Each test has its own two floating addresses. */
import { type ChildProcess, spawn } from "node:child_process";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { killChild } from "../../../src/base/process/kill-child.ts";
import { NODE } from "../../../src/lab/node-command.ts";
import { until } from "../../../src/lab/until.ts";
import {
  type AddressPair,
  KEPT_CLIENT,
  KEPT_SERVER,
  KeptClients,
} from "../../support/kept/kept-clients.ts";
import type { OwnState } from "../../support/own-state.ts";
import { CLIENT, type Host, inNamespace, Lab, lanPair } from "../datapath/lab.ts";
import { Mesh } from "../datapath/mesh.ts";
import { Moves } from "./moves.ts";

export const PORT = 7007;
const TARGET_PORT = 7;
const TASKS = [
  { name: "a1", host: "h1", address: "10.255.0.9" },
  { name: "b1", host: "h2", address: "10.255.0.10" },
  { name: "c1", host: "h3", address: "10.255.0.11" },
] as const;

export class FloatingLab implements AsyncDisposable {
  readonly mesh: Mesh;
  readonly #client: string;
  readonly #clients: KeptClients;
  readonly #started: AsyncDisposableStack;

  private constructor(
    mesh: Mesh,
    client: string,
    clients: KeptClients,
    started: AsyncDisposableStack,
  ) {
    this.mesh = mesh;
    this.#client = client;
    this.#clients = clients;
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
    const clients = await KeptClients.at(join(directory, "clients"));
    return new FloatingLab(mesh, namespace, clients, started.move());
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#started.disposeAsync();
  }

  /**
   * Gives a test two floating addresses at the first host, and two addresses for its clients. So its flows meet no socket,
   * conntrack entry or timer of an earlier test.
   */
  async begin(own: OwnState): Promise<{ moves: Moves; clients: KeptClients }> {
    const [addresses, sources] = [lanPair(own.floatingNumber()), lanPair(own.clientNumber())];
    const changeSources = (verb: string, traits = "") => {
      const lines = `address ${verb} ${sources[0]}/24 dev eth0\naddress ${verb} ${sources[1]}/64 dev eth0 ${traits}\n`;
      return inNamespace(this.#client, ["ip", "-batch", "-"], lines);
    };
    await changeSources("add", "nodad");
    own.defer(() => changeSources("delete"));
    await publish(this.mesh, addresses);
    const moves = await Moves.begin(this.mesh, this.#client, addresses);
    own.defer(() => moves.end());
    for (const address of addresses) await moves.hold(this.mesh.lab.host("h1"), address);
    const clients = this.#clients.from(sources);
    own.defer(() => clients.close());
    own.defer(() => clients.endStreams());
    return { moves, clients };
  }

  /** Takes the task out of the mesh until the next test begins. */
  async endTask(task: string, { addresses }: Moves): Promise<void> {
    await publish(this.mesh, addresses, task);
  }

  /** Starts a server on the host itself, with the host's name. */
  async serveOn(host: Host, port: number): Promise<void> {
    await serve(this.#started, host.namespace, port, host.name);
  }
}

async function publish(mesh: Mesh, floating: AddressPair, absent?: string): Promise<void> {
  mesh.publish(
    PORT,
    TASKS.map(({ name }) => name).filter((name) => name !== absent),
  );
  const ipv6Ports = [`tcp/${TARGET_PORT}`, `udp/${TARGET_PORT}`];
  for (const [port, service] of mesh.services) {
    const ports = service.ports.map((one) => ({ ...one, targetPort: TARGET_PORT }));
    const endpoints = service.endpoints.map((one) => ({ ...one, ipv6Ports }));
    mesh.services.set(port, { ...service, ports, endpoints, floating });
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
