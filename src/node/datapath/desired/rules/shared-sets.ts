/** The sets and maps of shared-chains.ts. Most keys are a port with a network of the host's addresses. */
import { byFamily, isWithin } from "../../../../base/net/ip-address.ts";
import { addressTypeOf, FAMILIES, type Family, suffixOf } from "../../../../kernel/nft/family.ts";
import { type ElementSet, mapOf, setOf } from "../../../../kernel/nft/ruleset.ts";
import type { MeshPort } from "../../../../shared/mesh/mesh.ts";
import type { TaskChoice } from "../../../../shared/mesh/task-choice.ts";
import type { MeshView } from "../mesh-view.ts";
import { isReserved } from "../reachable-endpoints.ts";
import { BUCKETS, ownerOf } from "../sticky-buckets.ts";
import { choiceOf, classOf } from "./balance.ts";
import { sharerChain } from "./shared-chains.ts";
import { stickyNumber } from "./sticky-ports.ts";

type NamedSet = [name: string, set: ElementSet];

const EVERY_CLIENT = ["0.0.0.0/0", "::/0"];

/** The sets that do not depend on endpoints. */
export function sharedPortSets(view: MeshView): NamedSet[] {
  const isOurs = (port: MeshPort) => port.sharer !== undefined && isReserved(view, port);
  const shared = view.services.flatMap(({ ports }) => ports.filter(isOurs));
  const awaited = view.services.flatMap(({ ports, awaited: isAwaited }) =>
    isAwaited === true ? ports.filter(isOurs) : [],
  );
  const ofFamily = (family: Family): NamedSet[] => {
    const allowed = shared.flatMap((port) => {
      const clients = inFamily(port.allowedSources ?? EVERY_CLIENT, family);
      return keysOf(port, family).flatMap((key) => clients.map((client) => `${key} . ${client}`));
    });
    const waiting = awaited.flatMap((port) => keysOf(port, family));
    return [
      [
        `shared_allowed${suffixOf(family)}`,
        setOf(typeOf(family, ` . ${addressTypeOf(family)}`), allowed),
      ],
      [`shared_awaited${suffixOf(family)}`, setOf(typeOf(family), waiting)],
    ];
  };
  const ports = shared.map(({ protocol, publishedPort }) => `${protocol} . ${publishedPort}`);
  return [
    ["shared_ports", setOf("type inet_proto . inet_service", ports)],
    ...FAMILIES.flatMap(ofFamily),
  ];
}

/** The answered ports whose IPv6 clients the keeper may relay, because it connects to their own service. */
export function relayedSet(answered: readonly MeshPort[]): NamedSet {
  const relayed = answered.filter(({ boundTo }) =>
    boundTo?.some((one) => isWithin("127.0.0.1", one)),
  );
  const keys = relayed.flatMap((port) => keysOf(port, "ip6"));
  return ["shared_relayed6", setOf(typeOf("ip6"), keys)];
}

/** Collects the answered shared ports of one address family. */
export class SharedTargets {
  readonly #family: Family;
  readonly #choosers = new Map<string, string>();
  readonly #sharers = new Map<string, string>();
  readonly #groups = new Map<string, string>();
  readonly #buckets = new Map<string, string>();
  /** By protocol. Ports with the identical choice are one group. */
  readonly #known = new Map<TaskChoice, Map<string, string>>();

  constructor(family: Family) {
    this.#family = family;
  }

  add(port: MeshPort, chooser: string): void {
    for (const key of keysOf(port, this.#family)) {
      this.#choosers.set(key, `goto ${chooser}`);
      this.#sharers.set(key, `goto ${sharerChain(port.sharer ?? 0)}`);
    }
  }

  addSticky(port: MeshPort, choice: TaskChoice): void {
    const known = this.#known.get(choice) ?? new Map<string, string>();
    for (const key of keysOf(port, this.#family)) {
      const group = known.get(port.protocol) ?? this.#addGroup(port, choice);
      this.#known.set(choice, known.set(port.protocol, group));
      this.#groups.set(key, group);
    }
  }

  sets(): NamedSet[] {
    const family = this.#family;
    const sets = {
      shared_services: mapOf(typeOf(family, " : verdict"), this.#choosers),
      sharers: mapOf(typeOf(family, " : verdict"), this.#sharers),
      shared_groups: mapOf(typeOf(family, " : classid"), this.#groups),
      shared_buckets: mapOf("type inet_proto . classid : classid", this.#buckets),
    };
    return Object.entries(sets).map(([name, set]) => [`${name}${suffixOf(family)}`, set]);
  }

  /** A group's number is made of its first port and the service's number there. */
  #addGroup({ protocol, publishedPort, sharer = 0 }: MeshPort, choice: TaskChoice): string {
    const group = publishedPort * 0x1_0000 + sharer * BUCKETS;
    for (let bucket = 0; bucket < BUCKETS; bucket++) {
      const number = stickyNumber(choice, ownerOf(choice, bucket));
      this.#buckets.set(`${protocol} . ${classOf(group + bucket)}`, choiceOf(number));
    }
    return classOf(group);
  }
}

function keysOf({ protocol, publishedPort, boundTo = [] }: MeshPort, family: Family): string[] {
  return inFamily(boundTo, family).map((network) => `${protocol} . ${publishedPort} . ${network}`);
}

function inFamily(networks: readonly string[], family: Family): readonly string[] {
  return byFamily(networks)[family === "ip" ? "ipv4" : "ipv6"];
}

function typeOf(family: Family, rest = ""): string {
  return `type inet_proto . inet_service . ${addressTypeOf(family)}${rest}; flags interval`;
}
