/** Checks of the hosts' kernels, by the tools of an administrator. */
import type { Host } from "../../../src/lab/host.ts";
import { difference, tracesOf } from "../../support/traces.ts";
import type { Fault } from "./fault.ts";

/** The scheduled job's containers come and go at any time. */
const IGNORED = "containers";

/** One host has each of the `wanted` addresses, and no host has another one of `all`. */
export async function addressFaults(
  hosts: readonly Host[],
  all: readonly string[],
  wanted: readonly string[],
): Promise<readonly Fault[]> {
  const holders = await holdersOf(hosts);
  return all.flatMap((address) => {
    const names = holders(address).map(({ name }) => name);
    const count = wanted.includes(address) ? 1 : 0;
    const expected = `${count === 1 ? "one" : "no"} host has ${address}`;
    return names.length === count ? [] : [{ expected, seen: names.join(", ") || "none" }];
  });
}

/** Reads the hosts' addresses. The returned function lists the hosts that have one. */
export async function holdersOf(
  hosts: readonly Host[],
): Promise<(address: string) => readonly Host[]> {
  const lists = await Promise.all(
    hosts.map((host) => host.execOk(["ip", "-4", "-brief", "address"])),
  );
  return (address) => hosts.filter((_host, index) => lists[index]?.includes(` ${address}/`));
}

/** Reads the kernels. The returned function finds what they have gained since. */
export async function markKernels(
  hosts: readonly Host[],
): Promise<() => Promise<readonly Fault[]>> {
  const marks = await Promise.all(
    hosts.map(async (host) => ({ host, before: await tracesOf(host) })),
  );
  return async () => {
    const faults = marks.map(async ({ host, before }) =>
      Object.entries(difference(before, await tracesOf(host))).flatMap(([what, lines]) => {
        const added = what === IGNORED ? [] : lines.filter((line) => line.startsWith("+"));
        const expected = `the ${what} of ${host.name} are as before`;
        return added.length === 0 ? [] : [{ expected, seen: added.join(" ") }];
      }),
    );
    return (await Promise.all(faults)).flat();
  };
}
