/** The part "encryption" as tables. Pure. */
import type { RequestKind } from "../emulator/requests.ts";
import { median } from "../stats.ts";
import { figure, ratio, renderTable } from "../table.ts";
import type { EncryptionReport } from "./encryption.ts";
import { ENTRANCES, type Entrance, KINDS, type System, type SystemCosts } from "./system-costs.ts";

const TITLES: Readonly<Record<RequestKind, string>> = {
  kept: "kept connection",
  new: "new connection",
  large: "large answers, 1 kB",
};
const FIGURES = ["Weft", "Swarm", "ratio", "WireGuard", "ratio", "Weft unencrypted"];
/** Smaller functions of a cipher only prepare its data. */
const NAMED_PERCENT_MIN = 2;

export function renderEncryption(report: EncryptionReport): string {
  const title = "The cipher's share of large answers, and its main functions";
  return [summarizeEncryption(report), "", title, ...ciphersOf(report.systems)].join("\n");
}

/** The table for the manual. */
export function summarizeEncryption({ kernel, systems }: EncryptionReport): string {
  const columns = [{ title: "", align: "left" as const }, ...FIGURES.map((title) => ({ title }))];
  const rows = ENTRANCES.flatMap((entrance) => KINDS.map((kind) => rowOf(systems, entrance, kind)));
  return [
    `Encryption: thousands of instructions for a request to another node, on Linux ${kernel}`,
    renderTable(columns, rows),
  ].join("\n\n");
}

function rowOf(systems: readonly SystemCosts[], entrance: Entrance, kind: RequestKind): string[] {
  const costOf = (wanted: System) => {
    const { rows = [] } = systems.find(({ system }) => system === wanted) ?? {};
    const row = rows.find((each) => each.entrance === entrance && each.kind === kind);
    if (row === undefined) throw new RangeError(`the guest did not measure ${wanted}`);
    return median(row.rounds);
  };
  const weft = costOf("Weft");
  const beside = (other: System) => [figure(costOf(other)), ratio(weft / costOf(other))];
  return [
    ...[`${entrance}: ${TITLES[kind]}`, figure(weft)],
    ...[...beside("Docker Swarm"), ...beside("WireGuard"), figure(costOf("unencrypted"))],
  ];
}

function ciphersOf(systems: readonly SystemCosts[]): readonly string[] {
  return systems
    .filter(({ ciphers }) => ciphers.length > 0)
    .map(({ system, ciphers }) => {
      const share = ciphers.reduce((sum, { percent }) => sum + percent, 0);
      const main = ciphers.filter(({ percent }) => percent >= NAMED_PERCENT_MIN);
      return `${system}: ${Math.round(share)} %, ${main.map(({ name }) => name).join(", ")}`;
    });
}
