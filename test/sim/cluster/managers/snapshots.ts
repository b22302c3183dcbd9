/** Snapshots of a host's data directory, as a hypervisor takes them while the host runs. */
import { dirname } from "node:path";
import { COPY_RECORDS_FILE } from "../../../../src/node/agent/copy-recorder.ts";
import type { Cluster } from "../cluster.ts";
import type { FileCalls } from "../disk/file-calls.ts";
import { etcdOn } from "../etcd/program.ts";
import { DATA_DIR, type SimNode } from "../node.ts";
import { copyDatabase } from "../platform/sqlite.ts";

/** Returns the function that gives the host its present data back. The host must be off then. */
export function takeSnapshot({ host }: SimNode, directory = "/var/snapshot"): () => void {
  const files = host.disk.filesAt(DATA_DIR);
  copyTree([files, DATA_DIR], [files, directory]);
  // The model of etcd keeps its entries outside the files.
  const data = etcdOn(host)?.data;
  const before = { ...data };
  return () => {
    copyTree([files, directory], [files, DATA_DIR]);
    if (data !== undefined) Object.assign(data, before);
  };
}

/** A new host with a copy of the node's data directory. Its daemon has not started yet. */
export function cloneOf(cluster: Cluster, { host }: SimNode): SimNode {
  const clone = cluster.addNode();
  clone.powerOff();
  copyTree([host.disk.filesAt(DATA_DIR), DATA_DIR], [clone.host.disk.filesAt(DATA_DIR), DATA_DIR]);
  return clone;
}

type Location = readonly [files: FileCalls, path: string];

function copyTree([source, from]: Location, [target, to]: Location): void {
  target.rm(to, { recursive: true, force: true });
  const stat = source.stat(from);
  target.mkdir(stat.isDirectory() ? to : dirname(to), { recursive: true });
  if (stat.isDirectory()) {
    for (const name of source.readdir(from))
      copyTree([source, `${from}/${name}`], [target, `${to}/${name}`]);
  } else {
    target.writeFile(to, source.readFile(from), { mode: stat.mode });
    copyDatabase(source.open(from).entry, target.open(to).entry);
  }
  target.fsync(target.open(to));
}

/** Puts a backup's files in place. A restore leaves the host's records of its volumes as they are. */
export function restoreFiles({ host }: SimNode, putBack: () => void): void {
  const files = host.disk.filesAt(DATA_DIR);
  const [path, aside] = [`${DATA_DIR}/${COPY_RECORDS_FILE}`, "/var/records"];
  const hasRecords = files.readdir(DATA_DIR).includes(COPY_RECORDS_FILE);
  if (hasRecords) copyTree([files, path], [files, aside]);
  putBack();
  if (hasRecords) copyTree([files, aside], [files, path]);
}
