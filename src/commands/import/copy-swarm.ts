/** Carries out a copy plan. It leaves all objects that Weft has already, so an interrupted copy can be repeated. */

import { type Json, listOf, recordOf } from "../../base/data/decode.ts";
import { messageOf } from "../../base/errors.ts";
import type { EngineClient } from "../../node/runtime/docker/engine-client.ts";
import type { CopyKind, CopyRow, Existing } from "./copy-plan.ts";
import { nameOf, readList } from "./swarm-snapshot.ts";

const PATHS = {
  network: "/networks",
  config: "/configs",
  secret: "/secrets",
  service: "/services",
};

export async function readExisting(weft: EngineClient): Promise<Existing> {
  const byName = async (kind: CopyKind) => {
    const filters = kind === "network" ? { scope: ["swarm"] } : undefined;
    const all = await readList(weft, PATHS[kind], filters);
    return new Map(all.map((one) => [nameOf(one), one]));
  };
  const [network, config, secret, service] = await Promise.all([
    byName("network"),
    byName("config"),
    byName("secret"),
    byName("service"),
  ]);
  return { network, config, secret, service };
}

export interface CopySwarmInit {
  readonly weft: EngineClient;
  readonly existing: Existing;
  /** Reads the data of the secrets that will be created. */
  readonly readSecrets: (rows: readonly CopyRow[]) => AsyncIterable<readonly [CopyRow, string]>;
  /** Called with each row when it is done. If Weft has refused an object unexpectedly, the row has the reason. */
  readonly onRow: (row: CopyRow) => void;
}

/** Resolves with the rows that could not be made. */
export async function copySwarm(
  plan: readonly CopyRow[],
  { weft, existing, readSecrets, onRow }: CopySwarmInit,
): Promise<readonly CopyRow[]> {
  const ids = new Map<string, unknown>();
  const refused: CopyRow[] = [];
  const make = async (row: CopyRow, body: Json) => {
    try {
      const made = await weft.call("POST", `${PATHS[row.kind]}/create`, { body });
      ids.set(row.oldID, recordOf(made)["ID"] ?? recordOf(made)["Id"]);
      onRow(row);
    } catch (error) {
      refuse({ ...row, action: "refuse", notes: [messageOf(error)] });
    }
  };
  const refuse = (row: CopyRow) => {
    refused.push(row);
    onRow(row);
  };
  for (const row of plan.filter(({ kind }) => kind !== "service")) {
    const here = existing[row.kind].get(row.name);
    if (here !== undefined) ids.set(row.oldID, here["ID"] ?? here["Id"]);
    if (row.action === "keep") onRow(row);
    else if (row.action === "refuse") refuse(row);
    else if (!isRead(row)) await make(row, row.body);
  }
  const secrets = plan.filter((row) => row.action === "make" && isRead(row));
  for await (const [row, data] of readSecrets(secrets))
    await make(row, { ...row.body, Data: data });
  for (const row of plan.filter(({ kind }) => kind === "service")) {
    if (row.action === "keep") onRow(row);
    else if (row.action === "refuse") refuse(row);
    else await make(row, withIDs(row.body, ids));
  }
  return refused;
}

/** Whether the object is a secret whose data the Swarm has. A driver's secret has no data. */
function isRead({ kind, body }: CopyRow): boolean {
  return kind === "secret" && body["Driver"] === undefined;
}

/** Replaces the old IDs of secrets and configs in a service by the new ones. */
export function withIDs(spec: Json, ids: ReadonlyMap<string, unknown>): Json {
  const task = recordOf(spec["TaskTemplate"]);
  const container = recordOf(task["ContainerSpec"]);
  const renewed = (list: unknown, key: string) =>
    listOf(list ?? []).map((each) => {
      const reference = recordOf(each);
      return { ...reference, [key]: ids.get(String(reference[key])) ?? reference[key] };
    });
  return {
    ...spec,
    TaskTemplate: {
      ...task,
      ContainerSpec: {
        ...container,
        Secrets: renewed(container["Secrets"], "SecretID"),
        Configs: renewed(container["Configs"], "ConfigID"),
      },
    },
  };
}
