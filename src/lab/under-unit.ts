/** Runs programs in a lab machine with the restrictions of Weft's systemd units, so that tests see what users run. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { REPOSITORY } from "./directories.ts";
import { LabError } from "./errors.ts";
import type { Machine } from "./machine.ts";
import { runOk } from "./process.ts";
import { callNumber, writeFilter } from "./seccomp-filter.ts";
import { type Restrictions, restrictionsOf } from "./unit-restrictions.ts";

export type Unit = "weft.service" | "weft-keeper.service";

/**
 * Loads a filter and executes a program. Arguments: the number of `prctl`, the filter's file, the command.
 * Every Debian has Perl, which starts in 2 ms. setpriv can load a filter only from util-linux 2.40 on.
 */
const LOAD_FILTER = `
my ($prctl, $path, @command) = @ARGV;
my ($PR_SET_SECCOMP, $SECCOMP_MODE_FILTER) = (22, 2);
open my $file, "<:raw", $path or die "$path: $!";
read $file, my $filter, -s $file;
my $sock_fprog = pack "S x![P] P", length($filter) / 8, $filter;
syscall($prctl + 0, $PR_SET_SECCOMP, $SECCOMP_MODE_FILTER, $sock_fprog) == 0 or die "seccomp: $!";
exec { $command[0] } @command or die "$command[0]: $!";
`;

const restrictionsByUnit = new Map<Unit, Promise<Restrictions>>();

/** The command line that runs `argv` in the machine as the unit does. The program keeps the command's process ID. */
export async function underUnit(
  machine: Machine,
  unit: Unit,
  argv: readonly string[],
): Promise<string[]> {
  const reading = restrictionsByUnit.get(unit) ?? readRestrictions(unit);
  restrictionsByUnit.set(unit, reading);
  const { droppedCapabilities, noNewPrivileges, refusals } = await reading;
  const filter = `/run/seccomp-of-${unit}`;
  writeFilter(machine.path(filter), refusals);
  return [
    ...["setpriv", `--bounding-set=${droppedCapabilities.map((name) => `-${name}`).join()}`],
    ...(noNewPrivileges ? ["--no-new-privs"] : []),
    ...["perl", "-e", LOAD_FILTER, String(callNumber("prctl")), filter, ...argv],
  ];
}

async function readRestrictions(unit: Unit): Promise<Restrictions> {
  const text = readFileSync(join(REPOSITORY, "packaging/systemd", unit), "utf8");
  const restrictions = restrictionsOf(text);
  const groups = await callGroups();
  const callsOf = (name: string): readonly string[] =>
    name.startsWith("@") ? (groups.get(name) ?? unknownGroup(name)).flatMap(callsOf) : [name];
  const refusals = restrictions.refusals.flatMap((refusal) =>
    callsOf(refusal.call).map((call) => ({ ...refusal, call })),
  );
  return { ...restrictions, refusals };
}

/** systemd's groups of system calls. A group can contain other groups. */
async function callGroups(): Promise<ReadonlyMap<string, readonly string[]>> {
  const listing = await runOk(["systemd-analyze", "syscall-filter"]);
  const groups = listing.split("\n\n").map((group) => {
    const [name = "", ...lines] = group.split("\n").map((line) => line.trim());
    return [name, lines.filter((line) => /^[^#]/.test(line))] as const;
  });
  return new Map(groups);
}

function unknownGroup(name: string): never {
  throw new LabError(`this machine's systemd has no group of system calls ${name}`);
}
