/**
 * Brings an object of the store into today's form when it is read, from SQLite, etcd or a backup. The store keeps the
 * old form until the object's next change. A damaged object may lack any field.
 */
import { defined } from "../../base/data/defined.ts";
import { HTTP_PREFIX, PREFIX } from "../../shared/cluster/labels/label-table.ts";
import { COPY_RECORDS } from "../../shared/cluster/nodes/node-features.ts";
import type { NetworkProblemKind } from "../../shared/cluster/objects/node.ts";
import type { Endpoint, Node, Service, ServiceSpec, Task } from "../../shared/cluster/objects.ts";
import { migratedTask } from "../../shared/cluster/tasks/task-migrations.ts";
import type { StoredObject } from "./driver.ts";

export function migratedObject(kind: unknown, parsed: unknown): StoredObject {
  return { kind, object: parsed && migrated(kind, parsed) } as StoredObject;
}

function migrated(kind: unknown, object: unknown): unknown {
  switch (kind) {
    case "service":
      return withHiddenParts(object as Service);
    case "task":
      return migratedTask(object as Task);
    case "node":
      return withoutOutdatedRecords(withProblemKinds(object as Node));
    default:
      return object;
  }
}

const HIDDEN_PREFIX = `${PREFIX}needs-0.4.http.`;

/** Version 0.4.0 hides two parts from its predecessor: the labels of routes with options, and an endpoint with a shared port. */
function withHiddenParts(
  service: Service & { readonly endpoint?: { readonly withSharedPorts?: Endpoint } },
): Service {
  const [spec, previousSpec] = [service.spec, service.previousSpec].map((one) =>
    one?.labels ? withRouteLabels(one) : one,
  );
  const endpoint = service.endpoint?.withSharedPorts;
  return { ...service, ...defined({ spec, previousSpec, endpoint }) };
}

function withRouteLabels(spec: ServiceSpec): ServiceSpec {
  const entries = Object.entries(spec.labels).map(([key, text]) => [
    key.startsWith(HIDDEN_PREFIX) ? HTTP_PREFIX + key.slice(HIDDEN_PREFIX.length) : key,
    text,
  ]);
  return { ...spec, labels: Object.fromEntries(entries) };
}

const TUNNEL_TEXTS =
  /: no tunnel$|^an MTU black hole |^\d+\/udp is closed from |^what it sends to /;

/** Versions up to 0.6.0 store only the texts of network problems. */
function withProblemKinds(node: Node): Node {
  if (node.networkProblems === undefined) return node;
  const kindOf = (text: string): NetworkProblemKind => {
    if (text.startsWith("the network loses packets ")) return "loss";
    return TUNNEL_TEXTS.test(text) ? "tunnel" : "other";
  };
  const kinds = Object.fromEntries(node.networkProblems.map((text) => [text, kindOf(text)]));
  return { ...node, networkProblemKinds: { ...kinds, ...node.networkProblemKinds } };
}

/** A node that has returned to 0.6.0 has written its volumes without recording. Its stored records prove nothing. */
function withoutOutdatedRecords(node: Node): Node {
  const { copyRecords, ...rest } = node;
  return copyRecords === undefined || node.description?.features?.includes(COPY_RECORDS)
    ? node
    : rest;
}
