/** Puts a world of model.ts on two hosts, with clients that never pause. */
import { isOfIPv6 } from "../../../src/base/net/ip-address.ts";
import type { MeshView } from "../../../src/node/datapath/desired/mesh-view.ts";
import { type MeshPort, type MeshService, portKey } from "../../../src/shared/mesh/mesh.ts";
import {
  CLIENT,
  type Host,
  inNamespace,
  LAN,
  type Lab,
  lan6,
  lanPair,
  type Place,
} from "../datapath/lab.ts";
import { Mesh } from "../datapath/mesh.ts";
import type { Peer, Received, Stream, StreamCall } from "../datapath/streams.ts";
import {
  FIRST_WORLD,
  type Flow,
  greeters,
  hostTask,
  SERVERS,
  type Server,
  SHIFT,
  type Step,
  type World,
  worldAfter,
} from "./model.ts";

export const FLOATING = lanPair(50);
export const H1 = `${LAN}.100`;
/** The port of the flows that clients begin. */
export const PORT = 5000;
/** The ports from which a task, a container and a process send first. */
const FIRST = { task: 5001, container: 5002, process: 5003 } as const;
const PORTS = [PORT, ...Object.values(FIRST)];
const TARGETS = PORTS.flatMap((port) => [port, port + SHIFT]);
const ADDRESSES = { a: "10.255.0.10", b: "10.255.0.11", c: "10.255.0.12" } as const;
const NAMES = Object.keys(SERVERS) as Server[];

export function streamsOf(place: Place, call: StreamCall): Promise<Received> {
  return place.call({ call: "streams", ...call }) as Promise<Received>;
}

export class Scene {
  readonly flows: Flow[] = [];
  readonly #lab: Lab;
  readonly #mesh: Mesh;
  readonly #clients: Readonly<Record<Flow["client"], Place>>;
  #world = FIRST_WORLD;

  private constructor(lab: Lab, mesh: Mesh, clients: Record<Flow["client"], Place>) {
    this.#lab = lab;
    this.#mesh = mesh;
    this.#clients = clients;
  }

  static async make(lab: Lab): Promise<Scene> {
    const mesh = new Mesh(lab, [
      ...NAMES.map((name) => ({ name, host: SERVERS[name], address: ADDRESSES[name] })),
      { name: "t1", host: "h1", address: "10.255.0.21" },
      { name: "t2", host: "h2", address: "10.255.0.22" },
    ]);
    await mesh.startTasks();
    // The same port number has TCP connections, which no change concerns.
    mesh.publish(PORT, ["t2"], ["tcp"]);
    mesh.publish(PORT - 1, ["t1"], ["tcp"]);
    const scene = new Scene(lab, mesh, {
      LAN: await lab.client("client", CLIENT),
      "process on h1": lab.host("h1").place,
      "process on h2": lab.host("h2").place,
      "container on h1": await lab.container(lab.host("h1")),
      "container on h2": await lab.container(lab.host("h2")),
      "task on h1": mesh.place("t1"),
      "task on h2": mesh.place("t2"),
    });
    await scene.#serve(["a"]);
    await scene.#hold(lab.host(FIRST_WORLD.holder));
    await scene.#start("with offload");
    return scene;
  }

  get world(): World {
    return this.#world;
  }

  client(name: Flow["client"]): Place {
    return this.#clients[name];
  }

  server(name: Server): Place {
    return this.#mesh.place(name);
  }

  /** Begins a flow from each place to each address. */
  async beginClients(): Promise<void> {
    for (const client of Object.keys(this.#clients) as Flow["client"][]) {
      const host = this.#lab.hosts.find(({ name }) => client === `process on ${name}`);
      for (const [to, address] of [
        ["h1", H1],
        ["floating", FLOATING[0]],
      ] as const) {
        for (const inFamily of client.startsWith("container") ? [String] : [String, lan6]) {
          const flow = { name: `${client} to ${inFamily(address)}`, client, to, port: PORT };
          const source = host && { source: inFamily(host.address) };
          await this.#begin(flow, {
            address: inFamily(address),
            from: 40_000 + this.flows.length,
            ...source,
          });
        }
      }
    }
  }

  /** Begins flows in which the LAN's client answers a task, a container and a process of h1. */
  async beginPeers(): Promise<void> {
    for (const [first, port] of Object.entries(FIRST)) {
      for (const inFamily of first === "container" ? [String] : [String, lan6]) {
        const name = `the peer of a ${first} at ${inFamily(H1)}`;
        const flow: Flow = {
          name,
          client: "LAN",
          to: "h1",
          port,
          ...(first === "task" && { isGreeted: true }),
        };
        await this.#begin(flow, { address: inFamily(H1), from: port, isSecond: true });
      }
    }
    for (const first of ["container", "process"] as const) {
      const place = this.#clients[`${first} on h1`];
      const peers = peersAt(FIRST[first]).slice(0, first === "container" ? 1 : 2);
      await streamsOf(place, { step: "answer", name: first, ports: [FIRST[first]] });
      await streamsOf(place, { step: "greet", peers });
    }
    await this.#greet();
  }

  /** The container and the process give their ports up. */
  async endPredecessors(): Promise<void> {
    for (const first of ["container", "process"] as const)
      await streamsOf(this.#clients[`${first} on h1`], { step: "close" });
  }

  async take(step: Step): Promise<void> {
    const { hosts } = this.#lab;
    const { holder, tasks } = this.#world;
    this.#world = worldAfter(this.#world, step);
    const replaced = NAMES.filter(
      (name) => ownerOf(tasks[name]) !== ownerOf(this.#world.tasks[name]),
    );
    const startingIn = (owner: string) =>
      replaced.filter((name) => ownerOf(this.#world.tasks[name]) === owner);
    for (const name of replaced) await streamsOf(this.#mesh.place(name), { step: "close" });
    await this.#serve(startingIn("own"));
    if (step.restart) await Promise.all(hosts.map((host) => host.killDaemon()));
    if (holder !== this.#world.holder) {
      for (const address of FLOATING)
        await this.#lab.host(holder).run("ip", "address", "del", cidrOf(address), "dev", "eth0");
      await this.#hold(this.#lab.host(this.#world.holder));
    }
    await this.#greet();
    if (step.restart) await this.#start(step.restart);
    // A move changes no view.
    else if (Object.keys(step.change).join() !== "holder") await this.#apply();
    // Otherwise the other service's task would answer the old one's peers, and begin flows of its own.
    await this.#serve(startingIn("foreign"));
  }

  async listen(): Promise<Received> {
    const places = Object.values(this.#clients);
    const all = await Promise.all(places.map((place) => streamsOf(place, { step: "listen" })));
    return Object.fromEntries(all.flatMap((received) => Object.entries(received)));
  }

  async #begin(flow: Flow, stream: Omit<Stream, "name" | "port">): Promise<void> {
    this.flows.push(flow);
    const streams = [{ name: flow.name, port: flow.port, ...stream }];
    await streamsOf(this.#clients[flow.client], { step: "begin", streams });
  }

  async #serve(names: readonly Server[]): Promise<void> {
    for (const name of names)
      await streamsOf(this.#mesh.place(name), { step: "answer", name, ports: TARGETS });
  }

  async #greet(): Promise<void> {
    for (const name of NAMES) {
      const peers = greeters(this.#world).includes(name) ? peersAt(FIRST.task) : [];
      await streamsOf(this.#mesh.place(name), { step: "greet", peers });
    }
  }

  async #start(offload: NonNullable<Step["restart"]>): Promise<void> {
    const { hosts } = this.#lab;
    for (const host of hosts)
      host.startDaemon("iptables", offload === "with offload" ? "newest" : "none");
    await Promise.all(hosts.map((host) => host.watch()));
    await this.#apply();
  }

  async #apply(): Promise<void> {
    await Promise.all(this.#lab.hosts.map((host) => host.apply(this.#view(host))));
  }

  /** Adds the addresses, and does to the neighbours what an announcement does. */
  async #hold(holder: Host): Promise<void> {
    const mac = (await holder.run("cat", "/sys/class/net/eth0/address")).trim();
    const batch = ({ namespace }: Place, line: (address: string) => string) =>
      inNamespace(namespace, ["ip", "-batch", "-"], `${FLOATING.map(line).join("\n")}\n`);
    const traits = (address: string) => (isOfIPv6(address) ? "nodad preferred_lft 0" : "");
    await batch(holder.place, (one) => `address add ${cidrOf(one)} dev eth0 ${traits(one)}`);
    for (const place of [this.#clients.LAN, ...this.#lab.hosts.map((host) => host.place)])
      await batch(place, (one) => `neighbour replace ${one} lladdr ${mac} dev eth0 nud reachable`);
  }

  #view(host: Host): MeshView {
    const { tasks, mode } = this.#world;
    const view = this.#mesh.view(host);
    const ports = portsOf(this.#world);
    const task = mode === "host" && host.name === "h1" ? hostTask(this.#world) : undefined;
    const hostPorts =
      task === undefined
        ? []
        : ports.map((port) => ({ ...port, taskID: task, address: ADDRESSES[task], ipv6: true }));
    const own = this.#service("own", mode === "ingress" ? ports : [], ["live", "draining"]);
    const other = this.#service(
      "other",
      [{ protocol: "udp", publishedPort: 6000, targetPort: PORT }],
      ["foreign"],
    );
    const reserved = [...own.ports, ...other.ports, ...hostPorts].map(({ publishedPort }) =>
      portKey("udp", publishedPort),
    );
    const ended = new Set<string>(
      NAMES.filter((name) => tasks[name] === "ended").map((name) => ADDRESSES[name]),
    );
    return {
      ...view,
      services: [...view.services, { ...own, floating: FLOATING }, other],
      hostPorts,
      localLinks: view.localLinks.filter(({ address }) => !ended.has(address)),
      reservedPorts: new Set([...view.reservedPorts, ...reserved]),
    };
  }

  #service(name: string, ports: readonly MeshPort[], states: readonly string[]): MeshService {
    const { tasks } = this.#world;
    const endpoints = NAMES.filter((task) => states.includes(tasks[task])).map((task) => ({
      taskID: `${name}.${task}`,
      address: ADDRESSES[task],
      nodeIndex: this.#lab.host(SERVERS[task]).node.index,
      state: tasks[task] === "draining" ? ("draining" as const) : ("live" as const),
      ipv6Ports: TARGETS.map((port) => portKey("udp", port)),
    }));
    return { serviceID: name, serviceName: name, ports, endpoints };
  }
}

function portsOf({ isShifted, admitted, boundTo }: World): readonly MeshPort[] {
  const client = admitted === "nobody" ? `${LAN}.201` : CLIENT;
  return PORTS.map((publishedPort) => ({
    protocol: "udp",
    publishedPort,
    targetPort: publishedPort + (isShifted ? SHIFT : 0),
    ...(admitted !== "all" && { allowedSources: [client, lan6(client)] }),
    ...(boundTo !== "all" && { boundTo: boundTo === "h1" ? [H1, lan6(H1)] : FLOATING }),
  }));
}

function ownerOf(state: World["tasks"][Server]): string {
  return state === "live" || state === "draining" ? "own" : state;
}

function peersAt(port: number): readonly Peer[] {
  return [CLIENT, lan6(CLIENT)].map((address) => ({ address, port, from: port }));
}

function cidrOf(address: string): string {
  return `${address}/${isOfIPv6(address) ? 128 : 32}`;
}
