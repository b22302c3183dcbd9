/**
 * The virtual IPs of each container. A container with unchanged networks keeps the same list object, and nothing is
 * computed for it. An unchanged virtual IP stays the same object too. A container on several networks has one list for
 * all of them.
 */
import { isDeepStrictEqual } from "node:util";
import type { OverlayHost, OverlayOnHost } from "./desired-links.ts";
import { type Networks, narrow } from "./narrow-networks.ts";
import { type VirtualIP, virtualIPsOf } from "./virtual-ips.ts";

type List = readonly VirtualIP[];

interface OfNetwork {
  readonly network: OverlayOnHost;
  readonly host: OverlayHost;
  readonly list: List;
}

interface Joined {
  readonly of: readonly List[];
  readonly list: List;
}

const NO_NETWORKS: readonly OverlayOnHost[] = [];

export class SandboxLists {
  #networks: Networks | undefined;
  readonly #ofNetwork = new Map<number, OfNetwork>();
  /** By sandbox, in the order of their VNIs. */
  readonly #networksOf = new Map<string, readonly OverlayOnHost[]>();
  readonly #joined = new Map<string, Joined>();
  readonly #lists = new Map<string, List>();

  /**
   * Lists by the file of the container's namespace. The map is valid until the next update. Unchanged networks must be
   * the same objects.
   */
  update(networks: Networks): ReadonlyMap<string, List> {
    const { host } = networks;
    const { before, after } = narrow(this.#networks ?? { host, local: [] }, networks);
    this.#networks = networks;
    const joined = new Map<string, Joined>();
    for (const [sandbox, list] of this.#touched(before.local, after.local)) {
      if (list.length === 0) this.#drop(sandbox);
      else this.#set(sandbox, list, this.#join(host, sandbox, list, joined));
    }
    const kept = new Set(after.local.map(({ vni }) => vni));
    for (const { vni } of before.local) if (!kept.has(vni)) this.#ofNetwork.delete(vni);
    return this.#lists;
  }

  forget(): void {
    this.#networks = undefined;
    for (const map of [this.#ofNetwork, this.#networksOf, this.#joined, this.#lists]) map.clear();
  }

  /** The containers on these networks, each with all of its present networks. */
  #touched(
    before: readonly OverlayOnHost[],
    after: readonly OverlayOnHost[],
  ): ReadonlyMap<string, readonly OverlayOnHost[]> {
    const left = new Set(before);
    const touched = new Map<string, OverlayOnHost[]>();
    const of = (sandbox: string) => {
      const known =
        touched.get(sandbox) ??
        (this.#networksOf.get(sandbox) ?? NO_NETWORKS).filter((network) => !left.has(network));
      touched.set(sandbox, known);
      return known;
    };
    for (const { links } of before) for (const { sandbox } of links) of(sandbox);
    for (const network of after) for (const { sandbox } of network.links) of(sandbox).push(network);
    for (const list of touched.values()) list.sort((a, b) => a.vni - b.vni);
    return touched;
  }

  #drop(sandbox: string): void {
    for (const map of [this.#networksOf, this.#joined, this.#lists]) map.delete(sandbox);
  }

  #set(sandbox: string, networks: readonly OverlayOnHost[], joined: Joined): void {
    this.#networksOf.set(sandbox, networks);
    this.#joined.set(sandbox, joined);
    this.#lists.set(sandbox, joined.list);
  }

  /** `joined`: lists of earlier containers, by the VNIs of their networks. */
  #join(
    host: OverlayHost,
    sandbox: string,
    networks: readonly OverlayOnHost[],
    joined: Map<string, Joined>,
  ): Joined {
    const key = networks.map(({ vni }) => vni).join(" ");
    const of = networks.map((network) => this.#listOf(host, network));
    for (const known of [joined.get(key), this.#joined.get(sandbox)]) {
      if (known === undefined || !isSameList(known.of, of)) continue;
      joined.set(key, known);
      return known;
    }
    const made = { of, list: of.length === 1 ? (of[0] ?? []) : of.flat() };
    joined.set(key, made);
    return made;
  }

  #listOf(host: OverlayHost, network: OverlayOnHost): List {
    const known = this.#ofNetwork.get(network.vni);
    if (known?.network === network && known.host === host) return known.list;
    const found = virtualIPsOf(host, network);
    const list = known === undefined ? found : withKnownObjects(known.list, found);
    this.#ofNetwork.set(network.vni, { network, host, list });
    return list;
  }
}

/** Returns `known` if nothing has changed. */
function withKnownObjects(known: List, found: List): List {
  const byAddress = new Map(known.map((one) => [one.address, one]));
  const list = found.map((one) => {
    const was = byAddress.get(one.address);
    return was !== undefined && isDeepStrictEqual(was, one) ? was : one;
  });
  return isSameList(known, list) ? known : list;
}

function isSameList<T>(a: readonly T[], b: readonly T[]): boolean {
  return a.length === b.length && a.every((one, at) => one === b[at]);
}
