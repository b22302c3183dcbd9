/** Counts a test's own packets. The kernel's statistics also have those of earlier tests and of IPv6 itself. */
import { inNamespace, type Place } from "./lab.ts";

let counters = 0;

/**
 * Begins to count the packets that match `selector`, before conntrack sees them. Resolves with a function that reads the
 * count. The counter ends with its namespace.
 */
export async function countPackets(
  { namespace }: Pick<Place, "namespace">,
  hook: "input" | "output",
  selector: string,
): Promise<() => Promise<number>> {
  const table = `table inet counter${++counters}`;
  const chain = `chain own { type filter hook ${hook} priority -400; ${selector} counter; }`;
  await inNamespace(namespace, ["nft", `${table} { ${chain}; }`]);
  return async () => {
    const listed = await inNamespace(namespace, ["nft", `list ${table}`]);
    return Number(/packets (\d+)/.exec(listed)?.[1]);
  };
}
