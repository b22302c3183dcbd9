/**
 * Splits a transaction that exceeds the buffer of nftables' socket. Only a process in a user namespace meets that limit,
 * as in an unprivileged LXC container: it cannot enlarge the buffer beyond `net.core.wmem_default`.
 */
import type { NftCommand, NftTransaction } from "./transaction.ts";

/** Elements in one command. */
const ELEMENTS_MAX = 250;
/** Characters of one part. Its netlink messages have up to three times as many bytes, and the buffer 208 KiB by default. */
const PART_LENGTH_MAX = 40_000;

/**
 * The same commands in the same order. Rules that replace others stay in one part, so that no chain is empty meanwhile.
 * `lengthOf`: the length of commands as text.
 */
export function partsOf(
  transaction: NftTransaction,
  lengthOf: (commands: NftTransaction) => number,
): readonly NftTransaction[] {
  const parts: NftCommand[][] = [];
  let room = 0;
  for (const commands of inseparable(transaction.flatMap(withFewElements))) {
    const length = lengthOf(commands);
    if (length > room) {
      parts.push([]);
      room = PART_LENGTH_MAX;
    }
    parts.at(-1)?.push(...commands);
    room -= length;
  }
  return parts;
}

function inseparable(transaction: NftTransaction): readonly NftTransaction[] {
  const alone = (commands: NftTransaction) => commands.map((command) => [command]);
  const start = transaction.findIndex(({ kind }) => kind === "chain.flush");
  const end = transaction.findLastIndex(({ kind }) => kind === "rule.add") + 1;
  if (start < 0 || end <= start) return alone(transaction);
  const rules = transaction.slice(start, end);
  return [...alone(transaction.slice(0, start)), rules, ...alone(transaction.slice(end))];
}

function withFewElements(command: NftCommand): readonly NftCommand[] {
  if (command.kind === "elements.add")
    return slicesOf(command.elements).map((elements) => ({ ...command, elements }));
  if (command.kind === "elements.delete")
    return slicesOf(command.keys).map((keys) => ({ ...command, keys }));
  return [command];
}

function slicesOf<T>(all: readonly T[]): readonly (readonly T[])[] {
  return Array.from({ length: Math.ceil(all.length / ELEMENTS_MAX) }, (_, index) =>
    all.slice(index * ELEMENTS_MAX, (index + 1) * ELEMENTS_MAX),
  );
}
