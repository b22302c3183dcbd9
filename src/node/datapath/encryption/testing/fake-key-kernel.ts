/** Hosts with WireGuard in memory. Two devices shake hands as soon as they know each other's keys. */

import type {
  KnownPeer,
  WireGuardDevice,
} from "../../../../kernel/wireguard/wireguard-messages.ts";
import type { KeyKernel } from "../key-kernel.ts";

const KEY_BYTES = 32;

interface FakeDevice {
  readonly publicKey: string;
  readonly listenPort: number;
  readonly peers: Map<string, KnownPeer>;
}

interface FakeHost {
  readonly devices: Map<number, FakeDevice>;
  readonly routes: Map<string, number>;
}

export class FakeKeyNetwork {
  readonly #hosts = new Map<string, FakeHost>();
  readonly #nowS: () => number;
  /** Called after each change of a host. */
  readonly #onChange: () => void;
  #made = 0;

  constructor(nowS: () => number, onChange: () => void = () => {}) {
    this.#nowS = nowS;
    this.#onChange = onChange;
  }

  /** Whether a packet from one host arrives at the other one. */
  delivers(from: string, to: string): boolean {
    const [sender, receiver] = [this.#hosts.get(from), this.#hosts.get(to)];
    const generation = sender?.routes.get(to);
    if (generation === undefined) return false;
    return isKnown(sender, receiver, generation, to) && isKnown(receiver, sender, generation, from);
  }

  kernel(address: string): KeyKernel {
    const host: FakeHost = { devices: new Map(), routes: new Map() };
    this.#hosts.set(address, host);
    const changed = () => {
      for (const other of this.#hosts.keys()) {
        this.#shakeHands(address, other);
        this.#shakeHands(other, address);
      }
      this.#onChange();
    };
    return {
      async keys() {
        return new Map(Array.from(host.devices, ([of, { publicKey }]) => [of, publicKey]));
      },
      async read() {
        const devices = Array.from(host.devices, ([of, device]): [number, WireGuardDevice] => [
          of,
          { ...device, peers: new Map(device.peers) },
        ]);
        return { devices: new Map(devices), routes: new Map(host.routes) };
      },
      addDevice: async (generation) => {
        const publicKey = btoa(`${++this.#made}`.padStart(KEY_BYTES));
        const listenPort = 61_000 + generation;
        host.devices.set(generation, { publicKey, listenPort, peers: new Map() });
        changed();
      },
      async deleteDevice(generation) {
        host.devices.delete(generation);
        for (const [to, of] of host.routes) if (of === generation) host.routes.delete(to);
        changed();
      },
      async changePeers(generation, changes) {
        const peers = host.devices.get(generation)?.peers;
        for (const { publicKey, peer } of changes) {
          const known = peers?.get(publicKey) ?? NEW_PEER;
          if (peer === undefined) peers?.delete(publicKey);
          else peers?.set(publicKey, { ...known, ...peer });
        }
        changed();
      },
      async changeRoutes(changes) {
        for (const [to, of] of changes) {
          if (of === undefined) host.routes.delete(to);
          else host.routes.set(to, of);
        }
        changed();
      },
      async sharePort() {
        return [];
      },
      async reset() {
        host.devices.clear();
        host.routes.clear();
      },
    };
  }

  #shakeHands(from: string, to: string): void {
    const [one, other] = [this.#hosts.get(from), this.#hosts.get(to)];
    for (const [of, device] of one?.devices ?? []) {
      if (!isKnown(one, other, of, to) || !isKnown(other, one, of, from)) continue;
      const publicKey = other?.devices.get(of)?.publicKey ?? "";
      const peer = device.peers.get(publicKey) ?? NEW_PEER;
      device.peers.set(publicKey, { ...peer, handshakeAt: this.#nowS() });
    }
  }
}

const NEW_PEER: KnownPeer = {
  endpoint: "",
  port: 0,
  allowed: "",
  keepalive: 0,
  handshakeAt: 0,
  receivedBytes: 0,
  sentBytes: 0,
};

/** Whether `one` has the present key of `other`, which has this address. */
function isKnown(
  one: FakeHost | undefined,
  other: FakeHost | undefined,
  generation: number,
  address: string,
): boolean {
  const publicKey = other?.devices.get(generation)?.publicKey ?? "";
  return one?.devices.get(generation)?.peers.get(publicKey)?.allowed === address;
}
