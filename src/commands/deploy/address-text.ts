/** The list of addresses at the end of `weft deploy` and `weft rollback`. Pure. */
import { plainText } from "../../base/text/plain-text.ts";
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

/** One warning for each service with stored files and a port that admits all clients. */
export function openPortWarnings(addresses: readonly StackAddress[]): string {
  const open = addresses.filter(({ OpenPort }) => OpenPort !== undefined);
  return [...Map.groupBy(open, ({ Service }) => Service)]
    .flatMap(([service, all]) => {
      const ports = new Set(all.map(({ Address }) => Address.slice(Address.lastIndexOf(":") + 1)));
      return [
        `Warning: ${service} has stored files, and every client that reaches a node can connect to ${[...ports].join(", ")}.`,
        `  Other services need no published port. To admit only the nodes themselves, give each port an address, as in "127.0.0.1:${all[0]?.OpenPort}".`,
      ];
    })
    .map((line) => `${plainText(line)}\n`)
    .join("");
}
