/**
 * Chains and maps for the published ports of sticky services. Ports with the same endpoints are a group and share one
 * table of buckets, so a range of ports costs one more element for each port.
 *
 * The packet's priority takes three values: the port's group, then the group with the client's bucket in its low bits,
 * then the number of the bucket's endpoint. nftables cannot combine two computed values, so one rule sets each bit.
 */
import { FAMILIES, type Family, suffixOf } from "../../../../kernel/nft/family.ts";
import { type ElementSet, mapOf } from "../../../../kernel/nft/ruleset.ts";
import { PORT_PROTOCOLS } from "../../../../shared/cluster/objects/ports.ts";
import type { MeshPort, MeshProtocol } from "../../../../shared/mesh/mesh.ts";
import { slotOf, type TaskChoice } from "../../../../shared/mesh/task-choice.ts";
import { BUCKET_SEEDS, BUCKETS, ownerOf } from "../sticky-buckets.ts";
import { choiceOf, classOf, priorityOf } from "./balance.ts";

/** The map from a group and a bucket to the number of an endpoint. */
export const BUCKETS_MAP = "buckets";

/** The name of the map from a published port to its group. */
export function groupsMap(protocol: MeshProtocol, family: Family): string {
  return `${protocol}_groups${suffixOf(family)}`;
}

/** Chooses an endpoint by the client's address. The chain `next` has the rules of `toChosen`. */
export function byClient(protocol: MeshProtocol, family: Family, next: string): string[] {
  return [
    `meta priority set ${protocol} dport map @${groupsMap(protocol, family)}`,
    ...bucketBits(family),
    `meta priority set meta priority map @${BUCKETS_MAP}`,
    `goto ${next}`,
  ];
}

/** Adds the client's bucket to the group in the packet's priority. */
export function bucketBits(family: Family): string[] {
  return BUCKET_SEEDS.map(
    (seed, bit) =>
      `jhash ${family} saddr mod 2 seed 0x${seed.toString(16)} == 1 meta priority set meta priority | ${classOf(1 << bit)}`,
  );
}

/**
 * The number of the endpoint at this position of used, canary and spare ones. It is the slot, so a change rewrites only
 * the buckets that move. Endpoints without a slot of their own count down from the highest number.
 */
export function stickyNumber({ used }: TaskChoice, position: number): number {
  const endpoint = used[position];
  return endpoint === undefined ? 0xffff - (position - used.length) : slotOf(endpoint);
}

/** Collects the sticky ports of a view. A map exists only while it has elements. */
export class StickyPorts {
  readonly #groups = new Map<TaskChoice, string>();
  readonly #ports = new Map<string, Map<string, string>>();
  readonly #buckets = new Map<string, string>();

  /** Ports with the identical `choice` are one group. */
  add(port: MeshPort, family: Family, choice: TaskChoice): void {
    const group = this.#groups.get(choice) ?? this.#addGroup(groupNamedAfter(port, family), choice);
    const name = groupsMap(port.protocol, family);
    this.#ports.getOrInsertComputed(name, () => new Map()).set(`${port.publishedPort}`, group);
  }

  sets(): [string, ElementSet][] {
    if (this.#buckets.size === 0) return [];
    return [
      [BUCKETS_MAP, mapOf("type classid : classid", this.#buckets)],
      ...Array.from(this.#ports, ([name, ports]): [string, ElementSet] => [
        name,
        mapOf("type inet_service : classid", ports),
      ]),
    ];
  }

  #addGroup(group: number, choice: TaskChoice): string {
    for (let bucket = 0; bucket < BUCKETS; bucket++)
      this.#buckets.set(
        classOf(group + bucket),
        choiceOf(stickyNumber(choice, ownerOf(choice, bucket))),
      );
    this.#groups.set(choice, classOf(group));
    return classOf(group);
  }
}

/** A group's number is made of its first port, so no two services have the same. */
function groupNamedAfter({ protocol, publishedPort }: MeshPort, family: Family): number {
  const kind = PORT_PROTOCOLS.indexOf(protocol) * FAMILIES.length + FAMILIES.indexOf(family);
  return publishedPort * 0x1_0000 + kind * BUCKETS;
}

/** For a group in a table that was read back: the share of its buckets by endpoint number, as "9338:0". */
export function bucketShares(
  group: string,
  choiceIn: (bucket: string) => string | undefined,
): ReadonlyMap<string, number> {
  const shares = new Map<string, number>();
  for (let bucket = 0; bucket < BUCKETS; bucket++) {
    const choice = choiceIn(classOf(priorityOf(group) + bucket)) ?? choiceOf(0);
    shares.set(choice, (shares.get(choice) ?? 0) + 1 / BUCKETS);
  }
  return shares;
}
