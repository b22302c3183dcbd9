/** Formats floating addresses for `weft floating ls`. Pure. */
import { shortList } from "../../../base/text/short-list.ts";
import type {
  FloatingAddressAnswer,
  FloatingAnswer,
} from "../../../daemon/api/weft/mesh/floating-answer.ts";
import { align } from "./mesh-table.ts";

/** A cell names so many nodes or services, and counts the others. */
const NAMED_MAX = 3;

export function describeFloating({ Addresses }: FloatingAnswer): string[] {
  if (Addresses.length === 0) return ["no service has the label weft.publish.floating"];
  const cell = (names: readonly string[]) => shortList(names, ", ", NAMED_MAX) || "-";
  const rows = Addresses.map(({ Address, Holder, Standby, Services }) => [
    Address,
    Holder?.Hostname ?? "-",
    cell(Standby.map(({ Hostname }) => Hostname)),
    cell(Services),
  ]);
  const table = align([["ADDRESS", "HOLDER", "STANDBY", "SERVICES"], ...rows]);
  const notes = Addresses.flatMap(unservedLines);
  if (Addresses.some(({ Holder }) => Holder === undefined))
    notes.push("'weft why' on a manager says why an address has no holder");
  return notes.length === 0 ? table : [...table, "", ...notes];
}

function unservedLines({ Address, Holder, Standby }: FloatingAddressAnswer): string[] {
  const nodes = [...(Holder === undefined ? [] : [Holder]), ...Standby];
  const unfit = nodes.filter(({ Unserved }) => Unserved !== undefined);
  return Array.from(
    Map.groupBy(unfit, ({ Unserved }) => Unserved?.Reason),
    ([reason, group]) => {
      const names = shortList(
        group.map(({ Hostname }) => Hostname),
        ", ",
        NAMED_MAX,
      );
      const isPassedOver = group.every((node) => node !== Holder);
      const state = isPassedOver ? `passes over ${names}` : `is not fully served by ${names}`;
      return `${Address} ${state}: ${reason}`;
    },
  );
}
