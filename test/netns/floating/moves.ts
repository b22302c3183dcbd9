/** Moves two floating addresses between a lab's hosts, as the holder's state machine would. */
import { setTimeout as pause } from "node:timers/promises";
import { isOfIPv6 } from "../../../src/base/net/ip-address.ts";
import { NO_INGRESS } from "../../../src/shared/mesh/mesh.ts";
import type { AddressPair } from "../../support/kept/kept-clients.ts";
import { type Host, inNamespace, type Lab, SUBNET, SUBNET6 } from "../datapath/lab.ts";
import type { Mesh } from "../datapath/mesh.ts";
import type { CutRequests } from "./handover-calls.ts";

export interface MoveHooks {
  /** Runs while both hosts are ready, and only the old one has the address. */
  readonly whenReady?: (address: string) => Promise<unknown>;
  /** Runs while both hosts have the address, and the old one does not know that. */
  readonly whenBothHold?: (address: string) => Promise<unknown>;
}

export class Moves {
  readonly addresses: AddressPair;
  readonly #lab: Lab;
  readonly #client: string;

  private constructor(lab: Lab, client: string, addresses: AddressPair) {
    this.addresses = addresses;
    this.#lab = lab;
    this.#client = client;
  }

  /** Gives the daemons the mesh as it is now. `client`: the namespace of the clients. */
  static async begin(
    { lab, services }: Mesh,
    client: string,
    addresses: AddressPair,
  ): Promise<Moves> {
    const ingress = {
      ...NO_INGRESS,
      subnets: [SUBNET, SUBNET6],
      services: [...services.values()],
      containers: [],
    };
    const mesh = { revision: 1, nodes: lab.hosts.map(({ node }) => node), networks: [ingress] };
    await Promise.all(
      lab.hosts.map((host) => host.handover({ step: "mesh", nodeID: host.name, mesh })),
    );
    return new Moves(lab, client, addresses);
  }

  /** Connects each host again, and removes the addresses and the rules of their handovers. */
  async end(): Promise<void> {
    const flush = this.addresses.map((address) => `address flush dev eth0 to ${address}\n`);
    const restore = async (host: Host) => {
      await this.#lab.setConnected(host, true);
      await inNamespace(host.namespace, ["ip", "-batch", "-"], flush.join(""));
      await host.handover({ step: "reset" });
    };
    await Promise.all(this.#lab.hosts.map(restore));
  }

  async hold(host: Host, address: string): Promise<void> {
    await add(host, address);
    await this.announce(host, address);
  }

  /** Does to the client what an announcement does. */
  async announce(host: Host, address: string): Promise<void> {
    const mac = (await host.run("cat", "/sys/class/net/eth0/address")).trim();
    await this.onClient(
      "ip",
      "neighbour",
      "replace",
      address,
      "lladdr",
      mac,
      "dev",
      "eth0",
      "nud",
      "reachable",
    );
  }

  async move(from: Host, to: Host, { whenReady, whenBothHold }: MoveHooks = {}): Promise<void> {
    // The move ends also if a hook fails. The next test would wait for an unfinished one for ever.
    const failures: unknown[] = [];
    const note = (error: unknown) => failures.push(error);
    for (const address of this.addresses) {
      await to.handover({
        step: "take",
        move: { address, from: from.node.index, isPlanned: true },
      });
      await whenReady?.(address).catch(note);
      await this.hold(to, address);
      await whenBothHold?.(address).catch(note);
      await Promise.all([to.handover({ step: "held" }), release(from, address, to)]);
    }
    if (failures.length > 0) throw failures[0];
  }

  /** The old holder gives the address up, and the new one moves the flows only `delayMs` later. */
  async moveSlowly(from: Host, to: Host, delayMs: number): Promise<void> {
    for (const address of this.addresses) {
      const move = { address, from: from.node.index, isPlanned: true };
      await to.handover({ step: "take", move });
      await this.hold(to, address);
      await Promise.all([release(from, address, to, { isUnanswered: true }), pause(delayMs)]);
      await to.handover({ step: "held" });
    }
  }

  /** Cuts the holder off. */
  async failOver(from: Host, to: Host): Promise<void> {
    await this.#lab.setConnected(from, false);
    for (const address of this.addresses) {
      await to.handover({
        step: "take",
        move: { address, from: from.node.index, isPlanned: false },
      });
      await this.hold(to, address);
      await to.handover({ step: "held" });
    }
  }

  /** The host is cut off, takes the addresses of the living holder, and gives way again. The client learns nothing. */
  async takeInError(host: Host, holder: Host, requests: CutRequests): Promise<void> {
    await this.#lab.setConnected(host, false);
    for (const address of this.addresses) {
      const move = { address, from: holder.node.index, isPlanned: false };
      await host.handover({ step: "take", move, requests });
      await add(host, address);
      await host.handover({ step: "held" });
      await release(host, address, holder);
    }
    await this.#lab.setConnected(host, true);
  }

  /** The host has the address and the client while `work` runs. It releases nothing, so no timer deletes its entries. */
  async serveBriefly(host: Host, address: string, work: () => Promise<unknown>): Promise<void> {
    await this.#takeWithoutFlows(host, address);
    try {
      await work();
    } finally {
      await host.run("ip", "address", "delete", cidrOf(address), "dev", "eth0");
    }
  }

  /** The host was cut off, and has the address too. It draws the client while `work` runs, and then gives way. */
  async drawClient(
    host: Host,
    holder: Host,
    address: string,
    work: () => Promise<unknown>,
  ): Promise<void> {
    await host.handover({ step: "delay-resets", address });
    await this.#takeWithoutFlows(host, address);
    try {
      await work();
    } finally {
      await release(host, address, holder);
    }
  }

  /** The host gives way, and returns. */
  async reconnect(host: Host): Promise<void> {
    for (const address of this.addresses) await release(host, address);
    await this.#lab.setConnected(host, true);
  }

  onClient(...command: string[]): Promise<string> {
    return inNamespace(this.#client, command);
  }

  /** A takeover cancels the timer of the host's last release. That timer would delete the entries of new connections. */
  async #takeWithoutFlows(host: Host, address: string): Promise<void> {
    await host.handover({ step: "take", move: { address, from: undefined, isPlanned: false } });
    await this.hold(host, address);
    await host.handover({ step: "held" });
  }
}

async function add(host: Host, address: string): Promise<void> {
  const traits = isOfIPv6(address) ? ["nodad", "preferred_lft", "0"] : [];
  await host.run("ip", "address", "add", cidrOf(address), "dev", "eth0", ...traits);
}

function release(
  host: Host,
  address: string,
  holder?: Host,
  { isUnanswered = false } = {},
): Promise<void> {
  return host.handover({
    step: "release",
    address,
    cidr: cidrOf(address),
    holder: holder?.node.index,
    isUnanswered,
  });
}

function cidrOf(address: string): string {
  return `${address}/${isOfIPv6(address) ? 128 : 32}`;
}
