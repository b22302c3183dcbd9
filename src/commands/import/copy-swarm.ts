/** Carries out a copy plan. It leaves all objects that Weft has already, so an interrupted copy can be repeated. */

import { delay } from "../../base/clock.ts";
import type { Json } from "../../base/data/decode.ts";
import { messageOf } from "../../base/errors.ts";
import type { EngineClient } from "../../node/engine/docker/engine-client.ts";
import { decodeCreated, decodeNetworks } from "../../shared/docker/engine-objects.ts";
import {
  decodeSecrets,
  decodeServiceSpec,
  decodeServices,
  type SwarmSecret,
  type SwarmService,
} from "../../shared/docker/swarm-objects.ts";
import { type CopyRow, type Existing, isOldNetwork } from "./copy-plan.ts";
import type { StepContext } from "./step-context.ts";
import { readList, type SwarmSnapshot } from "./swarm-snapshot.ts";

const POLL_MS = 500;
/** An idle Engine needs about 2 s to remove a network. */
const REMOVAL_MS_MAX = 30_000;

const PATHS = {
  network: "/networks",
  config: "/configs",
  secret: "/secrets",
  service: "/services",
};

export async function readExisting(weft: EngineClient): Promise<Existing> {
  const [networks, config, secret, service] = await Promise.all([
    readList(weft, PATHS.network, { scope: ["swarm"] }).then(decodeNetworks),
    readList(weft, PATHS.config).then(decodeSecrets).then(byName),
    readList(weft, PATHS.secret).then(decodeSecrets).then(byName),
    readList(weft, PATHS.service).then(decodeServices).then(byName),
  ]);
  return { network: new Map(networks.map((one) => [one.Name, one])), config, secret, service };
}

/**
 * An Engine removes its Swarm's networks only after `docker swarm leave` has returned. Weft cannot create networks with
 * their names until then, so this waits. If a network stays, the plan refuses its copy.
 */
export async function readExistingAfterLeave(
  weft: EngineClient,
  swarm: SwarmSnapshot,
  { clock, signal, print }: StepContext,
): Promise<Existing> {
  const endMs = clock.monotonic() + REMOVAL_MS_MAX;
  for (let isFirst = true; ; isFirst = false) {
    const existing = await readExisting(weft);
    const old = [...existing.network.values()].filter((here) => isOldNetwork(here, swarm));
    if (old.length === 0 || clock.monotonic() >= endMs) return existing;
    const names = old.map(({ Name }) => Name).join(", ");
    if (isFirst) print(`waiting until the Engine has removed the old Swarm's networks: ${names}`);
    await delay(clock, "old networks", POLL_MS, signal);
  }
}

function byName<One extends SwarmSecret | SwarmService>(all: readonly One[]): Map<string, One> {
  return new Map(all.map((one) => [one.Spec.Name, one]));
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
      const made = decodeCreated(await weft.call("POST", `${PATHS[row.kind]}/create`, { body }));
      ids.set(row.oldID, made.ID ?? made.Id);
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
    if (here !== undefined) ids.set(row.oldID, "ID" in here ? here.ID : here.Id);
    if (row.action === "keep") onRow(row);
    else if (row.action === "refuse") refuse(row);
    else if (!isStoredSecret(row)) await make(row, row.body);
  }
  const secrets = plan.filter((row) => row.action === "make" && isStoredSecret(row));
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
function isStoredSecret({ kind, body }: CopyRow): boolean {
  return kind === "secret" && body["Driver"] === undefined;
}

/** Replaces the old IDs of secrets and configs in a service by the new ones. */
export function withIDs(spec: Json, ids: ReadonlyMap<string, unknown>): Json {
  const task = decodeServiceSpec(spec).TaskTemplate;
  const container = task.ContainerSpec;
  const renewed = (id: string) => ids.get(id) ?? id;
  const ContainerSpec = {
    ...container.raw,
    Secrets: container.Secrets.map((each) => ({ ...each.raw, SecretID: renewed(each.SecretID) })),
    Configs: container.Configs.map((each) => ({ ...each.raw, ConfigID: renewed(each.ConfigID) })),
  };
  return { ...spec, TaskTemplate: { ...task.raw, ContainerSpec } };
}
