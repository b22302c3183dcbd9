/** `weft import copy`: copies the old Swarm's networks, configs, secrets and services, or saves them in a file. */

import { type Json, recordOf } from "../../base/data/decode.ts";
import { jsonInParts } from "../../base/data/large-json.ts";
import { writeUserFile } from "../../base/disk/user-files.ts";
import { ConflictError, InvalidParameterError } from "../../base/errors.ts";
import { hostOf } from "../../base/net/host-port.ts";
import { expectedNodeLabel } from "../../manager/store/records/expected-nodes.ts";
import type { EngineClient } from "../../node/engine/docker/engine-client.ts";
import { decodeSwarm, type SwarmSecret } from "../../shared/docker/swarm-objects.ts";
import { COPIED_LABEL } from "./copied-mark.ts";
import { applyEncryption, encryptionStep, readEncrypted } from "./copy-encryption.ts";
import {
  type CopyRow,
  copyPlan,
  groupsOf,
  hostAccessNotes,
  hostOrder,
  registriesOf,
} from "./copy-plan.ts";
import { copySwarm, readExistingAfterLeave } from "./copy-swarm.ts";
import { managerAddress } from "./host-step.ts";
import { keepAtHome } from "./keep-at-home.ts";
import { readSecrets } from "./secret-reader.ts";
import { type StepContext, weftClient } from "./step-context.ts";
import {
  encodeSnapshot,
  hostnameOf,
  hostsByName,
  readNodes,
  readSwarm,
  type SwarmSnapshot,
} from "./swarm-snapshot.ts";
import { openSource, SAVED_FORMAT, type SwarmSource } from "./swarm-source.ts";

export interface CopyStepOptions {
  readonly host: string;
  readonly "dry-run": boolean;
  readonly only: readonly string[];
  readonly run: boolean;
  readonly save: string | undefined;
  readonly "reader-image": string;
  readonly "advertise-addr": string | undefined;
}

export async function copyStep(
  from: string,
  options: CopyStepOptions,
  context: StepContext,
): Promise<number> {
  await using source = await openSource(from);
  const swarm = await snapshotOf(source);
  const image = options["reader-image"];
  if (options.save !== undefined)
    return await save(options.save, swarm, source, { ...context, image });
  const weft = weftClient(options.host);
  try {
    if (options["advertise-addr"] !== undefined && !options["dry-run"]) {
      await makeCluster(weft, swarm, options["advertise-addr"]);
    }
    // A plan can be made before there is a cluster.
    const hasCluster = !options["dry-run"] || (await isMember(weft));
    const existing = hasCluster ? await readExistingAfterLeave(weft, swarm, context) : NOTHING;
    const plan = copyPlan(swarm, existing, { only: options.only, isHeld: !options.run });
    const advertised = options["advertise-addr"];
    const encryption = encryptionStep({
      swarm,
      existing,
      encrypted: hasCluster ? await readEncrypted(weft) : [],
      addresses: hasCluster
        ? (await readNodes(weft)).map(({ Status }) => Status.Addr)
        : [hostOf(managerAddress(advertised ?? ""))],
      isNewCluster: !hasCluster || advertised !== undefined,
    });
    context.print(options["dry-run"] ? encryption.line : await applyEncryption(encryption, weft));
    if (options["dry-run"]) return printPlan(plan, swarm, context.print);
    const refused = await copySwarm(plan, {
      weft,
      existing,
      readSecrets: (rows) => dataOf(rows, swarm, source, { ...context, image }),
      onRow: (row) => context.print(lineOf(row, true)),
    });
    if ("client" in source) await keepAtHome(plan, { swarm, old: source.client });
    await expectNodes(weft, swarm);
    if (options["advertise-addr"] !== undefined) await labelFirstNode(weft, swarm);
    printRegistries(swarm, context.print);
    if (refused.length > 0) {
      context.print(`${refused.length} not made: ${refused.map(({ name }) => name).join(", ")}`);
    } else if (options.only.length === 0 && "client" in source) {
      await markCopied(source.client, swarm);
    }
    return refused.length === 0 ? 0 : 1;
  } finally {
    weft.close();
  }
}

async function snapshotOf(source: SwarmSource): Promise<SwarmSnapshot> {
  return "client" in source ? await readSwarm(source.client) : source.saved;
}

const NOTHING = { network: new Map(), config: new Map(), secret: new Map(), service: new Map() };

async function isMember(weft: EngineClient): Promise<boolean> {
  return recordOf(await weft.call("GET", "/weft/node"))["LocalNodeState"] !== "inactive";
}

/** Creates a cluster with the Swarm's ID, because Portainer and other tools refer to it. */
async function makeCluster(
  weft: EngineClient,
  swarm: SwarmSnapshot,
  address: string,
): Promise<void> {
  if (await isMember(weft)) {
    // The cluster was created by an earlier copy that was interrupted.
    if (decodeSwarm(await weft.call("GET", "/swarm")).ID === swarm.clusterID) return;
    throw new ConflictError("this host is in a cluster already: leave --advertise-addr out");
  }
  const body = { ListenAddr: "0.0.0.0:2377", AdvertiseAddr: address, ClusterID: swarm.clusterID };
  await weft.call("POST", "/swarm/init", { body });
}

interface ReadingContext extends StepContext {
  readonly image: string;
}

async function* dataOf(
  rows: readonly CopyRow[],
  swarm: SwarmSnapshot,
  source: SwarmSource,
  context: ReadingContext,
): AsyncIterable<readonly [CopyRow, string]> {
  const rowOf = new Map(rows.map((row) => [row.oldID, row]));
  const secrets = swarm.secrets.filter(({ ID }) => rowOf.has(ID));
  if (secrets.length === 0) return;
  if ("client" in source) {
    context.print(`reading secrets with a task on the old manager: ${secrets.length}`);
  }
  for await (const [secret, data] of withData(secrets, source, context)) {
    const row = rowOf.get(secret.ID);
    if (row !== undefined) yield [row, data];
  }
}

/** The secrets with their data in base64, which only a task of the old Swarm or a saved file has. */
async function* withData(
  secrets: readonly SwarmSecret[],
  source: SwarmSource,
  { clock, signal, image }: ReadingContext,
): AsyncIterable<readonly [SwarmSecret, string]> {
  if (!("client" in source)) {
    for (const secret of secrets) yield [secret, secret.Spec.Data];
    return;
  }
  const init = { client: source.client, clock, signal, image };
  for await (const [secret, data] of readSecrets(secrets, init)) {
    yield [secret, data.toString("base64")];
  }
}

async function save(
  file: string,
  swarm: SwarmSnapshot,
  source: SwarmSource,
  context: ReadingContext,
): Promise<number> {
  if (!("client" in source)) throw new InvalidParameterError("a saved Swarm is saved already");
  const secrets: Json[] = [];
  const text = async function* () {
    const stored = swarm.secrets.filter(({ Spec }) => Spec.Driver === undefined);
    for await (const [{ raw, Spec }, Data] of withData(stored, source, context)) {
      secrets.push({ ...raw, Spec: { ...Spec.raw, Data } });
    }
    const ofDrivers = swarm.secrets.flatMap(({ raw, Spec }) => (Spec.Driver ? [raw] : []));
    const saved = { ...encodeSnapshot(swarm), secrets: [...secrets, ...ofDrivers] };
    yield* jsonInParts({ weftImport: SAVED_FORMAT, ...saved });
  };
  await writeUserFile(file, text, { isNew: true });
  context.print(`saved in ${file}, with ${secrets.length} secrets: only root may read it`);
  return 0;
}

/** Stores the labels and availability of hosts that have not joined yet. Each host gets them when it joins. */
async function expectNodes(weft: EngineClient, swarm: SwarmSnapshot): Promise<void> {
  const here = (await readNodes(weft)).map(hostnameOf);
  const expected = [...hostsByName(swarm).values()]
    .filter((node) => !here.includes(hostnameOf(node)))
    .map((node) => {
      const labels = node.Spec.Labels as Readonly<Record<string, string>>;
      // A host is drained before it moves, so its old availability does not count.
      return expectedNodeLabel(hostnameOf(node), { labels, availability: "active" });
    });
  if (expected.length > 0) await labelSwarm(weft, Object.fromEntries(expected));
}

/** Copies the labels of the new cluster's first node, which joined before they were stored. */
async function labelFirstNode(weft: EngineClient, swarm: SwarmSnapshot): Promise<void> {
  const nodes = await readNodes(weft);
  const [first] = nodes;
  if (first === undefined || nodes.length > 1) return;
  const old = hostsByName(swarm).get(hostnameOf(first));
  const body = { ...first.Spec.raw, Labels: { ...old?.Spec.Labels, ...first.Spec.Labels } };
  const query = { version: first.Version.Index };
  await weft.call("POST", `/nodes/${first.ID}/update`, { query, body });
}

async function markCopied(old: EngineClient, swarm: SwarmSnapshot): Promise<void> {
  const ids = [...swarm.services, ...swarm.secrets, ...swarm.configs].map(({ ID }) => ID);
  await labelSwarm(old, { [COPIED_LABEL]: ids.join(" ") });
}

async function labelSwarm(
  client: EngineClient,
  labels: Readonly<Record<string, string>>,
): Promise<void> {
  const { Spec, Version } = decodeSwarm(await client.call("GET", "/swarm"));
  const body = { ...Spec.raw, Labels: { ...Spec.Labels, ...labels } };
  await client.call("POST", "/swarm/update", { query: { version: Version.Index }, body });
}

function printPlan(
  plan: readonly CopyRow[],
  swarm: SwarmSnapshot,
  print: (line: string) => void,
): number {
  for (const row of plan) print(lineOf(row, false));
  for (const line of hostAccessNotes(swarm)) print(line);
  for (const names of groupsOf(swarm)) {
    print(`Start together, as they share a network: ${names.join(", ")}`);
  }
  const hosts = hostOrder(swarm).map(({ hostname, volumes, isManager }) => {
    const notes = [
      ...volumes.map((volume) => `volume ${volume}`),
      ...(isManager ? ["manager"] : []),
    ];
    return notes.length === 0 ? hostname : `${hostname} (${notes.join(", ")})`;
  });
  print(`Move the hosts in this order: ${hosts.join(", ")}`);
  printRegistries(swarm, print);
  const refused = plan.filter(({ action }) => action === "refuse").length;
  print(`Nothing was made.${refused === 0 ? "" : ` ${refused} cannot be made.`}`);
  return refused === 0 ? 0 : 1;
}

/** The API never returns the logins that services were created with. */
function printRegistries(swarm: SwarmSnapshot, print: (line: string) => void): void {
  const registries = registriesOf(swarm);
  if (registries.length === 0) return;
  print(
    `Logins are not copied. If ${registries.join(" or ")} needs one: docker login, then docker service update --with-registry-auth NAME`,
  );
}

function lineOf({ kind, name, action, notes }: CopyRow, isDone: boolean): string {
  const verb = { make: isDone ? "made" : "will be made", keep: "", refuse: "CANNOT be made:" }[
    action
  ];
  return `${kind.padEnd(9)}${name.padEnd(24)} ${[verb, notes.join("; ")].filter(Boolean).join(" ")}`.trimEnd();
}
