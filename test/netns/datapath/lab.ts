/**
 * Hosts, tasks, containers and a client as network namespaces on one LAN, with an Engine's firewall rules on each host.
 * Every host has a datapath in a process of its own.
 */

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join, resolve as resolvePath } from "node:path";
import { createInterface } from "node:readline";
import type { ReasonCount } from "../../../src/base/metrics/meters.ts";
import { runTool } from "../../../src/kernel/system/run.ts";
import { NODE } from "../../../src/lab/node-command.ts";
import { until } from "../../../src/lab/until.ts";
import type { AppliedReport } from "../../../src/node/datapath/datapath.ts";
import type { MeshView } from "../../../src/node/datapath/desired/mesh-view.ts";
import type { Drift } from "../../../src/node/datapath/plan/drifts.ts";
import { ipv6Of } from "../../../src/shared/mesh/ipv6.ts";
import type { MeshNode } from "../../../src/shared/mesh/mesh.ts";
import { offloadCommand } from "../../support/link-offload.ts";
import type { HandoverCall } from "../floating/handover-calls.ts";
import type { AgentCall, Ask } from "./agent.ts";
import { viewToJSON } from "./view-json.ts";

export const LAN = "192.168.99";
export const SUBNET = "10.255.0.0/16";
export const SUBNET6 = "fd5a:9c3e:71b2::/64";
export const CLIENT = `${LAN}.200`;
const GATEWAY = "169.254.1.1";
const GATEWAY6 = "fe80::1";
const PREFIX = "dpt";
const LEFT_BEHIND = new RegExp(`^${PREFIX}(\\d+)-[\\w-]+`, "gm");
const NAMES = ["h1", "h2", "h3"] as const;
/**
 * Tests choose their clients' own ports below 46000, which the kernel gives to no other socket. Reserved ports
 * within the kernel's range would not do: each socket whose search begins there gets the first port after them.
 */
const NEW_NAMESPACE = `
echo 46000 60999 > /proc/sys/net/ipv4/ip_local_port_range
exec ip link set lo up`;

/** Each address on the LAN has an IPv6 counterpart with the same last number. */
export function lan6(address: string): string {
  return `2001:db8:99::${address.split(".").at(-1)}`;
}

/** The IPv4 and the IPv6 address with this last number. */
export function lanPair(number: number): readonly [string, string] {
  return [`${LAN}.${number}`, lan6(`${LAN}.${number}`)];
}

export type HostName = (typeof NAMES)[number];

/** The reason why these tests cannot run, or false. */
export function whyNot(): string | false {
  return process.getuid?.() === 0 ? false : "needs root for network namespaces";
}

/** A process with one answer per line, in order or by ID. */
class LineProcess {
  readonly child: ChildProcess;
  /** The exit status, or the signal's name. */
  readonly #exit: Promise<number | string | null>;
  readonly #waiting: ((line: string | undefined) => void)[] = [];
  #isClosed = false;
  constructor(namespace: string, script: string, args: readonly string[]) {
    const path = resolvePath(import.meta.dirname, script);
    const command = ["netns", "exec", namespace, ...NODE, path, ...args];
    this.child = spawn("ip", command, { stdio: ["pipe", "pipe", "inherit"] });
    this.#exit = new Promise((resolve) => {
      this.child.once("exit", (status, signal) => resolve(status ?? signal));
    });
    if (this.child.stdout === null) throw new Error("no stdout");
    const lines = createInterface({ input: this.child.stdout });
    lines.on("line", (line) => this.#waiting.shift()?.(line));
    lines.on("close", () => {
      this.#isClosed = true;
      for (const give of this.#waiting.splice(0)) give(undefined);
    });
  }
  async tell(request: unknown): Promise<unknown> {
    const answer = new Promise<string | undefined>((resolve) => this.#waiting.push(resolve));
    this.child.stdin?.write(`${JSON.stringify(request)}\n`);
    const line = this.#isClosed ? undefined : await answer;
    if (line !== undefined) return JSON.parse(line);
    throw new Error(`the process ended without an answer: ${await this.#exit}`);
  }
  async end(signal: NodeJS.Signals): Promise<void> {
    this.child.kill(signal);
    await this.#exit;
  }
}

/** A namespace in which a test can send requests and serve. */
export class Place {
  readonly namespace: string;
  readonly #process: LineProcess;
  readonly #answers = new Map<number, (answer: { result?: unknown; error?: string }) => void>();
  #next = 0;

  constructor(namespace: string) {
    this.namespace = namespace;
    this.#process = new LineProcess(namespace, "agent.ts", []);
    const { stdout } = this.#process.child;
    if (stdout === null) throw new Error("no stdout");
    const lines = createInterface({ input: stdout });
    lines.on("close", () => {
      for (const give of this.#answers.values()) give({ error: `${namespace}: the agent ended` });
    });
    lines.on("line", (line) => {
      const answer = JSON.parse(line) as { id: number; result?: unknown; error?: string };
      this.#answers.get(answer.id)?.(answer);
      this.#answers.delete(answer.id);
    });
  }

  /** A process in the namespace. */
  get pid(): number {
    return this.#process.child.pid ?? 0;
  }

  async call(request: AgentCall): Promise<unknown> {
    const id = this.#next++;
    const answered = new Promise<{ result?: unknown; error?: string }>((resolve) =>
      this.#answers.set(id, resolve),
    );
    this.#process.child.stdin?.write(`${JSON.stringify({ id, ...request })}\n`);
    const answer = await answered;
    if (answer.error !== undefined) throw new Error(answer.error);
    return answer.result;
  }

  /** The server's name and the client's address that it sees, or the error's code. */
  async ask(ask: Ask): Promise<string> {
    const answer = await this.askWithPort(ask);
    return answer.split(" ").slice(0, 2).join(" ");
  }

  async askWithPort(ask: Ask): Promise<string> {
    return await this.call({ call: "ask", ...ask }).then(String, (error: Error) => error.message);
  }

  async end(): Promise<void> {
    await this.#process.end("SIGKILL");
  }
}

export class Host {
  readonly name: HostName;
  readonly node: MeshNode;
  readonly place: Place;
  readonly namespace: string;
  readonly #memo: string;
  #daemon: LineProcess | undefined;

  constructor(name: HostName, namespace: string, memo: string) {
    const number = NAMES.indexOf(name);
    const address = `${LAN}.${100 + number}`;
    this.name = name;
    this.namespace = namespace;
    this.#memo = memo;
    this.place = new Place(namespace);
    this.node = {
      nodeID: name,
      index: number + 1,
      underlayAddress: address,
      overlayAddress: `10.255.0.${2 + number}`,
      addresses: [address, lan6(address)],
    };
  }

  get address(): string {
    return this.node.underlayAddress;
  }

  /** `engine`: the assumed firewall backend of the host's Engine. `hook`: for flow offload, or none without it. */
  startDaemon(
    engine: "iptables" | "nftables" = "iptables",
    hook: "newest" | "clsact" | "none" = "newest",
    script = "daemon.ts",
  ): void {
    this.#daemon = new LineProcess(this.namespace, script, [this.#memo, engine, hook]);
  }

  /** The process that holds its datapath. */
  get daemonPid(): number {
    const pid = this.#daemon?.child.pid;
    if (pid === undefined) throw new Error(`${this.name} has no daemon`);
    return pid;
  }

  /** Ends the daemon like a signal to stop does. */
  async stopDaemon(): Promise<void> {
    await this.#tell({ call: "stop" });
    await this.killDaemon();
  }

  async killDaemon(): Promise<void> {
    await this.#daemon?.end("SIGKILL");
    this.#daemon = undefined;
  }

  async apply(view: MeshView): Promise<AppliedReport> {
    return (await this.#tell({ call: "apply", view: viewToJSON(view) })) as AppliedReport;
  }

  async audit(): Promise<string[]> {
    return ((await this.#tell({ call: "audit" })) as Drift[]).map((drift) => drift.text);
  }

  /** The number of packets that have left flow offload for this reason. */
  async offloaded(reason: string): Promise<number> {
    const counts = (await this.#tell({ call: "reasons" })) as ReasonCount[];
    return counts.find((count) => count.reason === reason)?.packets ?? 0;
  }

  /** All rules, routes and links as text, to compare states. */
  async fingerprint(): Promise<string> {
    // The kernel lists the entries of its hash tables in any order.
    const sorted = (text: string) => text.split("\n").toSorted().join("\n");
    const shown = await Promise.all([
      this.run("nft", "-s", "-a", "list", "ruleset"),
      this.run("ip", "-4", "route", "show", "table", "all"),
      this.run("ip", "-6", "route", "show", "table", "all", "proto", "147"),
      this.run("ip", "rule", "show"),
      this.run("ip", "-6", "rule", "show"),
      // The kernel notes a link's carrier up to a second later.
      this.run("ip", "-o", "link", "show").then((shown) =>
        shown.replace(/ state \w+|NO-CARRIER,/g, ""),
      ),
      // The kernel joins IPv6 multicast groups at any time.
      this.run("bridge", "fdb", "show").then((shown) => sorted(shown.replace(/^33:33:.*\n/gm, ""))),
      this.run("ip", "neighbour", "show", "nud", "permanent").then(sorted),
    ]);
    return shown.join("\n");
  }

  /** Repairs drift automatically from here on. */
  async watch(): Promise<void> {
    await this.#tell({ call: "watch" });
  }

  /** Resolves when no audit is due any more, with the number of the auditor's audits so far. */
  async rest(): Promise<number> {
    // The kernel reports the uplink's link-local address a second or two after the link is up. That causes an audit.
    const usable = "ip -6 address show dev eth0 scope link -tentative".split(" ");
    await until(() => this.run(...usable), { what: `the link-local address of ${this.name}` });
    return ((await this.#tell({ call: "rest" })) as { audits: number }).audits;
  }

  /** The number of audits that `work` causes. However long it takes, it counts as one moment. */
  async auditsOf(work: () => Promise<unknown>): Promise<number> {
    const before = await this.rest();
    await this.#tell({ call: "stop-clock" });
    await work();
    return (await this.rest()) - before;
  }

  async reset(): Promise<void> {
    await this.#tell({ call: "reset" });
  }

  /** A step in the move of a floating address. */
  async handover(step: HandoverCall): Promise<void> {
    await this.#tell({ call: "handover", ...step });
  }

  /** Runs a tool in the host's namespace. Returns its output. */
  async run(...command: string[]): Promise<string> {
    return await inNamespace(this.namespace, command);
  }

  async #tell(request: unknown): Promise<unknown> {
    if (this.#daemon === undefined) this.startDaemon();
    const answer = (await this.#daemon?.tell(request)) as { error?: string };
    if (answer.error !== undefined) throw new Error(answer.error);
    return answer;
  }
}

/** Runs a tool in a namespace. Returns its output. */
export async function inNamespace(namespace: string, command: readonly string[], stdin = "") {
  const { status, stdout, stderr } = await runTool(
    "ip",
    ["netns", "exec", namespace, ...command],
    stdin,
  );
  if (status !== 0) throw new Error(`${command.join(" ")}: ${stderr}`);
  return stdout;
}

export class Lab implements AsyncDisposable {
  readonly #prefix = `${PREFIX}${process.pid}`;
  readonly #namespaces: string[] = [];
  readonly #places: Place[] = [];
  readonly #hosts = new Map<HostName, Host>();
  #directory = "";

  static async make(names: readonly HostName[] = NAMES): Promise<Lab> {
    const lab = new Lab();
    await sweep();
    try {
      await lab.#build(names);
    } catch (error) {
      await lab[Symbol.asyncDispose]();
      throw error;
    }
    return lab;
  }

  host(name: HostName): Host {
    const host = this.#hosts.get(name);
    if (host === undefined) throw new Error(`no host ${name}`);
    return host;
  }

  get hosts(): Host[] {
    return [...this.#hosts.values()];
  }

  get places(): readonly Place[] {
    return this.#places;
  }

  /** A host on the LAN outside the cluster. */
  async client(name: string, address: string): Promise<Place> {
    const namespace = await this.#namespace(name);
    await this.#attach(namespace, address);
    return this.#place(namespace);
  }

  /** A namespace without links. */
  async place(name: string, isRemapped = false): Promise<Place> {
    return this.#place(await this.#namespace(name, isRemapped));
  }

  /** Like a task that the keeper has connected: a veth pair, a /32 address, and an off-link gateway. */
  async task(host: Host, name: string, address: string, link: string, mtu = 1450): Promise<Place> {
    const namespace = await this.#namespace(name);
    await ip([
      `link add ${link} mtu ${mtu} netns ${host.namespace} type veth peer name eth0 netns ${namespace}`,
    ]);
    await ip(
      [
        `link set ${link} up`,
        `addr add ${GATEWAY}/32 dev ${link} scope link`,
        `route add ${address}/32 via ${address} dev ${link} onlink`,
        `addr add ${GATEWAY6}/64 dev ${link} nodad`,
        `route add ${ipv6Of(SUBNET6, SUBNET, address)}/128 dev ${link}`,
      ],
      host.namespace,
    );
    await ip(
      [
        `addr add ${address}/32 dev eth0`,
        `link set eth0 mtu ${mtu} up`,
        `route add ${GATEWAY} dev eth0`,
        `route add default via ${GATEWAY}`,
        `addr add ${ipv6Of(SUBNET6, SUBNET, address)}/128 dev eth0 nodad`,
        `route add ::/0 via ${GATEWAY6} dev eth0`,
      ],
      namespace,
    );
    const place = this.#place(namespace);
    await place.call({ call: "serve", name, port: 80 });
    return place;
  }

  /** A container on the Engine's default bridge. The Engine's own rule masquerades it. */
  async container(host: Host): Promise<Place> {
    const namespace = await this.#namespace(`c${host.name}`);
    await ip([
      `link add vethc netns ${host.namespace} type veth peer name eth0 netns ${namespace}`,
    ]);
    await ip(["link set vethc master docker0 up"], host.namespace);
    await ip(
      ["addr add 172.17.0.2/16 dev eth0", "link set eth0 up", "route add default via 172.17.0.1"],
      namespace,
    );
    return this.#place(namespace);
  }

  /** Without its port on the LAN's bridge, a host notices nothing but silence. */
  async setConnected({ address }: Host, isConnected: boolean): Promise<void> {
    const master = isConnected ? "master br0" : "nomaster";
    await ip([`link set ${portOf(address)} ${master}`], `${this.#prefix}-lan`);
  }

  /** Makes the LAN carry single segments with checksums, like a wire. Hosts combine arriving segments again. */
  async setWire(isWire: boolean): Promise<void> {
    for (const { namespace, address } of this.hosts) {
      await inNamespace(namespace, offloadCommand("eth0", "tx", !isWire));
      await inNamespace(namespace, offloadCommand("eth0", "gro", isWire));
      await inNamespace(`${this.#prefix}-lan`, offloadCommand(portOf(address), "tx", !isWire));
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([
      ...this.hosts.map((host) => host.killDaemon()),
      ...this.#places.map((place) => place.end()),
    ]);
    for (const namespace of this.#namespaces) await runTool("ip", ["netns", "del", namespace]);
    if (this.#directory !== "") await rm(this.#directory, { recursive: true, force: true });
  }

  async #build(names: readonly HostName[]): Promise<void> {
    this.#directory = await mkdtemp(join(tmpdir(), "weft-datapath-"));
    const lan = await this.#namespace("lan");
    await ip(["link add br0 type bridge", "link set br0 up"], lan);
    for (const name of names) {
      const namespace = await this.#namespace(name);
      const host = new Host(name, namespace, join(this.#directory, name));
      this.#places.push(host.place);
      this.#hosts.set(name, host);
      await this.#attach(namespace, host.address);
      await engineFirewall(namespace);
    }
  }

  async #attach(namespace: string, address: string): Promise<void> {
    const port = portOf(address);
    const lan = `${this.#prefix}-lan`;
    await ip([`link add ${port} netns ${lan} type veth peer name eth0 netns ${namespace}`]);
    await ip([`link set ${port} master br0 up`], lan);
    const addresses = [`${address}/24`, `${lan6(address)}/64 nodad`];
    const added = addresses.map((one) => `addr add dev eth0 ${one}`);
    await ip([...added, "link set eth0 up"], namespace);
  }

  async #namespace(name: string, isRemapped = false): Promise<string> {
    const namespace = `${this.#prefix}-${name}`;
    if (isRemapped) await addInUserNamespace(namespace);
    else await ip([`netns add ${namespace}`]);
    this.#namespaces.push(namespace);
    await inNamespace(namespace, ["sh", "-ec", NEW_NAMESPACE]);
    return namespace;
  }

  #place(namespace: string): Place {
    const place = new Place(namespace);
    this.#places.push(place);
    return place;
  }
}

/** Adds a network namespace that a user namespace owns, as the Engine does with `userns-remap`. */
async function addInUserNamespace(namespace: string): Promise<void> {
  const holder = spawn("unshare", ["--user", "--net", "sh", "-c", "echo ready; read end"]);
  try {
    await once(holder.stdout, "readable");
    await ip([`netns attach ${namespace} ${holder.pid}`]);
  } finally {
    holder.stdin.end();
  }
}

/** Removes namespaces of killed tests. Their processes ended with their stdin. */
async function sweep(): Promise<void> {
  const { stdout } = await runTool("ip", ["netns", "list"]);
  for (const [namespace, pid] of stdout.matchAll(LEFT_BEHIND)) {
    if (!existsSync(`/proc/${pid}`)) await runTool("ip", ["netns", "del", namespace]);
  }
}

/** The Engine's default rules for forwarded packets. */
async function engineFirewall(namespace: string): Promise<void> {
  await ip(
    ["link add docker0 type bridge", "addr add 172.17.0.1/16 dev docker0", "link set docker0 up"],
    namespace,
  );
  // The kernel counts its own redirects for the rate limit of "port unreachable", and these tests send requests faster.
  const settings = [
    "net.ipv4.ip_forward=1",
    "net.ipv4.icmp_ratelimit=0",
    "net.ipv6.icmp.ratelimit=0",
  ];
  await inNamespace(namespace, ["sysctl", "-qw", ...settings]);
  await inNamespace(namespace, ["iptables-restore"], ENGINE_RULES);
}

/** A published port of the container on the Engine's bridge, as with `docker run -p 8099:80`. */
export const CONTAINER_PORT = 8099;

/** The rules of Engine 20.10. */
const ENGINE_RULES = `*filter
:FORWARD DROP
:DOCKER -
:DOCKER-ISOLATION-STAGE-1 -
:DOCKER-ISOLATION-STAGE-2 -
:DOCKER-USER -
-A FORWARD -j DOCKER-USER
-A FORWARD -j DOCKER-ISOLATION-STAGE-1
-A FORWARD -o docker0 -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
-A FORWARD -o docker0 -j DOCKER
-A FORWARD -i docker0 ! -o docker0 -j ACCEPT
-A FORWARD -i docker0 -o docker0 -j ACCEPT
-A DOCKER -d 172.17.0.2/32 ! -i docker0 -o docker0 -p tcp -m tcp --dport 80 -j ACCEPT
-A DOCKER-ISOLATION-STAGE-1 -i docker0 ! -o docker0 -j DOCKER-ISOLATION-STAGE-2
-A DOCKER-ISOLATION-STAGE-1 -j RETURN
-A DOCKER-ISOLATION-STAGE-2 -o docker0 -j DROP
-A DOCKER-ISOLATION-STAGE-2 -j RETURN
-A DOCKER-USER -j RETURN
COMMIT
*nat
:DOCKER -
-A PREROUTING -m addrtype --dst-type LOCAL -j DOCKER
-A OUTPUT ! -d 127.0.0.0/8 -m addrtype --dst-type LOCAL -j DOCKER
-A POSTROUTING -s 172.17.0.0/16 ! -o docker0 -j MASQUERADE
-A DOCKER -i docker0 -j RETURN
-A DOCKER ! -i docker0 -p tcp -m tcp --dport ${CONTAINER_PORT} -j DNAT --to-destination 172.17.0.2:80
COMMIT
`;

async function ip(lines: readonly string[], namespace?: string): Promise<void> {
  const where = namespace === undefined ? [] : ["-n", namespace];
  const { status, stderr } = await runTool(
    "ip",
    [...where, "-batch", "-"],
    `${lines.join("\n")}\n`,
  );
  if (status !== 0) throw new Error(`${lines.join("; ")}: ${stderr}`);
}

/** The LAN's link to the machine with this address. */
function portOf(address: string): string {
  return `p${address.split(".").at(-1)}`;
}
