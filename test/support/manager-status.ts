/** The managers as `docker node ls` shows them. Reads the API, because a start of the CLI costs much CPU time. */
import { isDeepStrictEqual } from "node:util";
import type { Host } from "../../src/lab/host.ts";
import { until } from "../../src/lab/until.ts";
import { get } from "./get.ts";

interface NodeJson {
  readonly Description: { readonly Hostname: string };
  readonly ManagerStatus?: { readonly Leader?: boolean; readonly Reachability: string };
}

/** `Leader`, `Reachable` or `Unreachable`, by host name. Fails on a host that is no manager. */
export async function managerStatuses(host: Host): Promise<Readonly<Record<string, string>>> {
  const nodes = (await get(host.weftSocket, "/nodes")) as readonly NodeJson[];
  return Object.fromEntries(
    nodes.flatMap(({ Description, ManagerStatus: status }) =>
      status === undefined ? [] : [[Description.Hostname, wordOf(status)]],
    ),
  );
}

/** Waits until the host shows exactly these managers. */
export async function managersAre(
  host: Host,
  expected: Readonly<Record<string, string>>,
): Promise<void> {
  await until(async () => isDeepStrictEqual(await managerStatuses(host), expected), {
    what: `the managers to be ${JSON.stringify(expected)}`,
  });
}

export async function allReachable(host: Host): Promise<void> {
  const isSo = async () =>
    Object.values(await managerStatuses(host))
      .toSorted()
      .join() === "Leader,Reachable,Reachable";
  await until(isSo, { what: "three managers to be reachable" });
}

function wordOf({ Leader, Reachability }: NonNullable<NodeJson["ManagerStatus"]>): string {
  if (Leader === true) return "Leader";
  return Reachability.charAt(0).toUpperCase() + Reachability.slice(1);
}
