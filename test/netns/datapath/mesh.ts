/** The mesh of a lab: tasks, published ports, and each host's view. */

import type { HostPort, MeshView } from "../../../src/node/datapath/desired/mesh-view.ts";
import { PORT_PROTOCOLS } from "../../../src/shared/cluster/objects.ts";
import { ipv6Of } from "../../../src/shared/mesh/ipv6.ts";
import {
  hasSharedPort,
  keyOfSharer,
  type MeshBalance,
  type MeshEndpoint,
  type MeshNode,
  type MeshPort,
  type MeshProtocol,
  type MeshService,
  portKey,
} from "../../../src/shared/mesh/mesh.ts";
import type { Host, HostName, Lab, Place } from "./lab.ts";
import { lan6, SUBNET, SUBNET6 } from "./lab.ts";

export const TARGET_PORT = 80;

export interface LabTask {
  readonly name: string;
  readonly host: HostName;
  readonly address: string;
  /** 1450 when absent. */
  readonly mtu?: number;
}

/** A test changes it and calls `apply`. */
export class Mesh {
  readonly lab: Lab;
  readonly #tasks: readonly LabTask[];
  readonly places = new Map<string, Place>();
  readonly services = new Map<number, MeshService>();
  readonly hostPorts = new Map<HostName, HostPort[]>();
  /** Hosts that are missing in the others' views. */
  readonly absent = new Set<HostName>();
  /** Whether the hosts believe that a peer gets no packets through the tunnel. */
  tunnelBroken = false;
  /** Tasks without IPv6. */
  readonly ipv4Only = new Set<string>();
  vni = 4096;
  #underlay: "IPv4" | "IPv6" = "IPv4";
  #revision = 0;

  constructor(lab: Lab, tasks: readonly LabTask[]) {
    this.lab = lab;
    this.#tasks = tasks;
  }

  async startTasks(): Promise<void> {
    for (const task of this.#tasks) {
      const host = this.lab.host(task.host);
      const place = await this.lab.task(host, task.name, task.address, linkOf(task), task.mtu);
      this.places.set(task.name, place);
    }
  }

  place(task: string): Place {
    const place = this.places.get(task);
    if (place === undefined) throw new Error(`no task ${task}`);
    return place;
  }

  /** Publishes a port for the named tasks. "b2:draining" is a draining one. */
  publish(
    port: number,
    endpoints: readonly string[],
    protocols: readonly MeshProtocol[] = ["tcp", "udp"],
  ): void {
    const ports = protocols.map((protocol) => ({
      protocol,
      publishedPort: port,
      targetPort: TARGET_PORT,
    }));
    const made = endpoints.map((endpoint) => this.#endpoint(endpoint));
    const name = `service-${port}`;
    this.services.set(port, { serviceID: name, serviceName: name, ports, endpoints: made });
  }

  /** Publishes a port without a task, while the next one is starting. */
  expect(port: number): void {
    this.publish(port, []);
    const service = this.services.get(port);
    if (service !== undefined) this.services.set(port, { ...service, awaited: true });
  }

  /** Removes a port from the mesh and from the hosts. */
  unpublish(port: number): void {
    this.services.delete(port);
    for (const [host, ports] of this.hostPorts)
      this.hostPorts.set(
        host,
        ports.filter(({ publishedPort }) => publishedPort !== port),
      );
  }

  /** Limits a port's clients and addresses. */
  limit(port: number, limits: Pick<MeshPort, "allowedSources" | "boundTo">): void {
    const service = this.services.get(port);
    if (service === undefined) throw new Error(`port ${port} is not published`);
    const ports = service.ports.map((one) => ({ ...one, ...limits }));
    this.services.set(port, { ...service, ports });
  }

  /** Makes the service that was published at `port` one of several at the port `shared`. */
  share(port: number, shared: number, own: Pick<MeshPort, "sharer" | "boundTo">): void {
    const service = this.services.get(port);
    if (service === undefined) throw new Error(`port ${port} is not published`);
    const ports = service.ports.map((one) => ({ ...one, ...own, publishedPort: shared }));
    this.services.set(port, { ...service, ports });
  }

  /** Sets how nodes choose among a port's tasks. */
  balance(port: number, balance: MeshBalance, canary?: string): void {
    const service = this.services.get(port);
    if (service === undefined) throw new Error(`port ${port} is not published`);
    this.services.set(port, balanced(service, balance, canary));
  }

  publishOnHost(
    host: HostName,
    port: number,
    task: string,
    protocols: readonly MeshProtocol[] = ["tcp", "udp"],
  ): void {
    const { address } = this.#task(task);
    const common = {
      publishedPort: port,
      targetPort: TARGET_PORT,
      taskID: task,
      address,
      ipv6: true,
    };
    this.hostPorts.set(
      host,
      protocols.map((protocol) => ({ protocol, ...common })),
    );
  }

  view(host: Host): MeshView {
    const services = [...this.services.values()];
    const hostPorts = this.hostPorts.get(host.name) ?? [];
    const ports = [...services.flatMap((service) => service.ports), ...hostPorts];
    const local = this.#tasks.filter((task) => task.host === host.name);
    const others = this.lab.hosts.filter((other) => other !== host);
    const peers = others.filter((other) => !this.absent.has(other.name));
    return {
      revision: this.#revision,
      self: this.#node(host),
      peers: peers.map((other) => this.#node(other)),
      subnet: SUBNET,
      subnet6: SUBNET6,
      vni: this.vni,
      ...(this.tunnelBroken ? { tunnelBroken: true } : {}),
      dataPathPort: 4789,
      services,
      networks: [],
      hostPorts,
      overlayLinks: [],
      localLinks: local.map((task) => ({
        address: task.address,
        address6: ipv6Of(SUBNET6, SUBNET, task.address),
        link: linkOf(task),
      })),
      reservedPorts: new Set(ports.map(keyOfSharer)),
      ...(services.some(hasSharedPort) ? { sharesPorts: true } : {}),
    };
  }

  /** Sets the address family between the hosts. A tunnel cannot change its family, so it is made again. */
  async tunnelOver(underlay: "IPv4" | "IPv6"): Promise<void> {
    if (underlay === this.#underlay) return;
    this.#underlay = underlay;
    await Promise.all(this.lab.hosts.map((host) => host.run("ip", "link", "delete", "weft0")));
    await this.apply();
  }

  async apply(): Promise<number[]> {
    this.#revision++;
    const reports = this.lab.hosts.map((host) => host.apply(this.view(host)));
    return (await Promise.all(reports)).map((report) => report.changes);
  }

  #node({ node }: Host): MeshNode {
    if (this.#underlay === "IPv4") return node;
    return { ...node, underlayAddress: lan6(node.underlayAddress) };
  }

  #endpoint(spec: string): MeshEndpoint {
    const [name = "", state] = spec.split(":");
    const { address, host } = this.#task(name);
    const nodeIndex = this.lab.host(host).node.index;
    return {
      taskID: name,
      address,
      nodeIndex,
      state: state === "draining" ? "draining" : "live",
      ...(this.ipv4Only.has(name)
        ? {}
        : { ipv6Ports: PORT_PROTOCOLS.map((protocol) => portKey(protocol, TARGET_PORT)) }),
    };
  }

  #task(name: string): LabTask {
    const task = this.#tasks.find((one) => one.name === name);
    if (task === undefined) throw new Error(`no task ${name}`);
    return task;
  }
}

/** The tasks' slots are their places in the service's list. */
export function balanced<Service extends MeshService>(
  service: Service,
  balance: MeshBalance,
  canary: string | undefined,
): Service {
  const endpoints = service.endpoints.map(({ canary: _was, ...endpoint }, at) => ({
    ...endpoint,
    slot: at + 1,
    ...(endpoint.taskID === canary && { canary: true }),
  }));
  return { ...service, balance, endpoints };
}

export function linkOf(task: LabTask): string {
  return `wv${task.name}`;
}
