/** The lines that `weft mesh` and `weft trace` both print. Pure. */

import type { FloatingAddressAnswer } from "../../../daemon/api/weft/mesh/floating-answer.ts";
import type { CauseAnswer } from "../../../daemon/api/weft/reports/cause-answer.ts";
import { describeCause } from "./why-text.ts";

/** The causes as `weft why` prints them. No lines without a cause. */
export function causeLines(service: string, causes: readonly CauseAnswer[] = []): string[] {
  if (causes.length === 0) return [];
  return ["", `service ${service}`, ...causes.flatMap(describeCause).slice(1)];
}

/** No lines without a floating address. */
export function holderLines(addresses: readonly FloatingAddressAnswer[] = []): string[] {
  const lines = addresses.map(
    ({ Address, Holder }) =>
      `${Holder?.Hostname ?? "no node"} holds the floating address ${Address}`,
  );
  return lines.length === 0 ? [] : ["", ...lines];
}

/** Marks the report of a node that answers alone. Most causes are missing in it. */
export const ONLY_LOCAL =
  "no manager answers, so this shows only this node's kernel, and the last mesh that it received";
