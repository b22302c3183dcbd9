/** The published ports in a table that was read back, with the shares of their endpoints. Pure. */
import type { Table } from "../../../kernel/nft/ruleset.ts";
import type { MeshProtocol } from "../../../shared/mesh/mesh.ts";
import { choiceOf, parseChooserName } from "../desired/rules/balance.ts";
import { BUCKETS_MAP, bucketShares, groupsMap } from "../desired/rules/sticky-ports.ts";

/** Shares from 0 to 1, by endpoint number as "9338:0". */
type Shares = ReadonlyMap<string, number>;

export interface ForwardedPort {
  readonly protocol: MeshProtocol;
  readonly publishedPort: number;
  readonly sharer: number;
  /** Of its IPv4 clients, unless a shared port has only IPv6 addresses. */
  readonly shares: Shares;
}

/** Each chain and group is computed once. */
export function* forwardedPorts({ sets }: Table): Generator<ForwardedPort> {
  const elements = (set: string) => sets.get(set)?.elements ?? new Map<string, string>();
  const known = new Map<string, Shares>();
  const sharesOf = (verdict: string, group: string | undefined, buckets: string, head = "") => {
    const key = group === undefined ? verdict : `${buckets} ${head}${group}`;
    const choiceIn = (bucket: string) => elements(buckets).get(`${head}${bucket}`);
    const shares =
      known.get(key) ??
      (group === undefined ? chainShares(verdict) : bucketShares(group, choiceIn));
    known.set(key, shares);
    return shares;
  };
  for (const [key, verdict] of elements("services")) {
    const port = portOf(key);
    const group = elements(groupsMap(port.protocol, "ip")).get(`${port.publishedPort}`);
    yield { ...port, sharer: 0, shares: sharesOf(verdict, group, BUCKETS_MAP) };
  }
  const seen = new Set<string>();
  for (const suffix of ["", "6"]) {
    for (const [key, verdict] of elements(`shared_services${suffix}`)) {
      const port = portOf(key);
      const sharer = Number(elements(`sharers${suffix}`).get(key)?.split("_").at(-1) ?? 0);
      const service = `${port.protocol} ${port.publishedPort} ${sharer}`;
      if (seen.has(service)) continue;
      seen.add(service);
      const group = elements(`shared_groups${suffix}`).get(key);
      const shares = sharesOf(verdict, group, `shared_buckets${suffix}`, `${port.protocol} . `);
      yield { ...port, sharer, shares };
    }
  }
}

function portOf(key: string): Pick<ForwardedPort, "protocol" | "publishedPort"> {
  const [protocol, port] = key.split(" . ");
  return { protocol: protocol as MeshProtocol, publishedPort: Number(port) };
}

function chainShares(verdict: string): Shares {
  const { count, canaryPercent = 0 } = parseChooserName(verdict) ?? { count: 0 };
  const ofCanary = canaryPercent / 100;
  const shares = new Map([[choiceOf(count), ofCanary]]);
  for (let number = 0; number < count; number++)
    shares.set(choiceOf(number), (1 - ofCanary) / count);
  return shares;
}
