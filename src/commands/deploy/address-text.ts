/** The list of addresses at the end of `weft deploy` and `weft rollback`. Pure. */
import type { StackAddress } from "../../daemon/api/weft/stacks/stack-answers.ts";
import { aligned } from "./deploy-text.ts";

export function addressLines(addresses: readonly StackAddress[]): readonly string[] {
  return aligned(
    addresses.map(({ Service, Address, Scope }) => [
      Service,
      Scope === undefined ? Address : `${Address} (${Scope})`,
    ]),
  );
}
