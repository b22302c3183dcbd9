/** Stores with given records and claims, for the rules that read them. The service is `db`, and mounts at /data. */
import { defined } from "../../../base/data/defined.ts";
import type {
  CopyWriter,
  EncodedStoredRecord,
  Mount,
  Node,
  Service,
  Task,
  VolumeClaim,
} from "../../../shared/cluster/objects.ts";
import { STATUS_MESSAGES } from "../../../shared/cluster/stored-texts.ts";
import {
  makeCluster,
  makeNode,
  makeService,
  makeTask,
  type NodeInit,
  type ServiceInit,
  type TaskInit,
} from "../../../shared/cluster/testing/factories.ts";
import { isBoundPath } from "../../../shared/cluster/volumes/copy-records.ts";
import { Replica } from "../../store/replica.ts";
import type { Transaction } from "../../store/store.ts";
import { trialOn } from "../../store/trial.ts";

export function storeWith(
  nodes: readonly Node[],
  services: readonly Service[],
  tasks: readonly Task[] = [],
): Transaction {
  const tx = trialOn(Replica.empty());
  tx.put("cluster", makeCluster());
  for (const node of nodes) tx.put("node", node);
  for (const service of services) tx.put("service", service);
  for (const task of tasks) tx.put("task", task);
  return tx;
}

export interface HostInit extends NodeInit {
  /** The directories without a record. */
  readonly filled?: readonly string[];
  readonly empty?: readonly string[];
}

/** The node lists each copy that is not missing, with the content of its record. */
export function nodeWith(
  id: string,
  copyRecords: readonly EncodedStoredRecord[] = [],
  { filled = [], empty = [], description, ...init }: HostInit = {},
): Node {
  const having = (content: string) =>
    copyRecords.flatMap((each) => (!each.isMissing && each.content === content ? each.volume : []));
  const filledVolumes = [...having("files"), ...filled];
  const emptyVolumes = [...having("none"), ...empty];
  const sharedVolumes = copyRecords.flatMap((each) =>
    !each.isMissing && each.isShared ? each.volume : [],
  );
  const localVolumes = [...filledVolumes, ...emptyVolumes, ...sharedVolumes].filter(
    (name) => !isBoundPath(name),
  );
  const lists = { localVolumes, filledVolumes, emptyVolumes, sharedVolumes };
  return makeNode({
    id,
    hostname: id,
    copyRecords,
    description: { ...lists, ...description },
    ...init,
  });
}

/** The node has left, and its host has joined again under this name. */
export function earlierNodeOf(hostname: string, records: readonly EncodedStoredRecord[]): Node {
  const node = nodeWith("old", records, { hostname });
  return { ...node, status: { ...node.status, state: "down", message: STATUS_MESSAGES.left } };
}

/** By default the copy has files. */
export function recordOf(
  volume: string,
  writers: readonly CopyWriter[],
  fields: Partial<EncodedStoredRecord> = {},
): EncodedStoredRecord {
  const copy = { volume, identity: volume, disk: "disk", generation: volume, continues: [] };
  return { ...copy, content: "files", writers, ...fields };
}

/** A task of the global service. Its ID has its turn, as in "t1". */
export function globalWriter(turn: number, fields: Partial<CopyWriter> = {}): CopyWriter {
  return { service: "db", serviceID: "db", taskID: `t${turn}`, turn, target: "/data", ...fields };
}

/** A task of db.1. */
export function replicaWriter(turn: number, fields: Partial<CopyWriter> = {}): CopyWriter {
  return globalWriter(turn, { slot: 1, ...fields });
}

export function claimOf(volume: string, fields: Partial<VolumeClaim> = {}): VolumeClaim {
  return { volume, service: "db", slot: 1, wasListed: true, ...fields };
}

export function mountOf(source: string): Mount {
  return { type: isBoundPath(source) ? "bind" : "volume", source, target: "/data" };
}

export function databaseOn(
  mount: Mount,
  { constraints, ...init }: ServiceInit & { readonly constraints?: readonly string[] } = {},
): Service {
  const placement = defined({ placement: constraints && { constraints } });
  const task = { containerSpec: { image: "db", mounts: [mount] }, ...placement };
  return makeService({ id: "db", name: "db", task, ...init });
}

export function taskOf({ id, spec }: Service, init: TaskInit = {}): Task {
  const serviceAnnotations = { name: spec.name, labels: spec.labels };
  const task = makeTask({ serviceID: id, spec: spec.taskTemplate, serviceAnnotations, ...init });
  const { slot: _, ...global } = task;
  return spec.mode?.global === undefined ? task : global;
}
