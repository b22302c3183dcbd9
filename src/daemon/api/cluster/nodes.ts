/** `/nodes`: the cluster's members. */

import { present } from "../../../base/data/defined.ts";
import { SystemError } from "../../../base/errors.ts";
import { command } from "../../../base/text/shell-command.ts";
import { drainWarningOf } from "../../../manager/causes/nodes/drain-warnings.ts";
import { removalRefusal } from "../../../manager/causes/nodes/node-removal.ts";
import { nodeName } from "../../../manager/causes/words.ts";
import { checkDefinitionSize } from "../../../manager/control/limits.ts";
import { rpcError } from "../../../manager/control/rpc-errors.ts";
import { checkSequence } from "../../../manager/control/sequence.ts";
import { putClaims } from "../../../manager/local-volumes/volume-claim-writes.ts";
import { placedClaims } from "../../../manager/local-volumes/volume-claims.ts";
import { findNode } from "../../../manager/store/queries/finders.ts";
import type { Transaction } from "../../../manager/store/store.ts";
import {
  misplacedLabels,
  refuseNewProblems,
} from "../../../shared/cluster/labels/label-problems.ts";
import { type Node, type NodeSpec, nodeSpec } from "../../../shared/cluster/objects.ts";
import {
  type Answer,
  type ApiCall,
  boolParam,
  param,
  readRequest,
  versionParam,
} from "../request/call.ts";
import { type Filters, parseFilters } from "../request/filters.ts";
import { requireManager } from "../request/manager.ts";
import { asKnown } from "../server/outdated.ts";
import { encodeNode } from "../wire/node.ts";
import { withoutInitWarning } from "./init-answer.ts";
import { checkDemotion } from "./manager-quorum.ts";

const FILTERS = ["id", "label", "name", "node.label", "role", "membership"];

export function listNodes(call: ApiCall): Answer {
  const filters = parseFilters(call.query, FILTERS);
  checkWords(filters, "role", ["worker", "manager"]);
  checkWords(filters, "membership", ["accepted", "pending"]);
  const snapshot = requireManager(call.context).store.view();
  const nodes = snapshot.list("node").filter((node) => isListed(node, filters));
  const local = call.context.backend.status();
  return { status: 200, body: nodes.map((node) => encodeNode(asKnown(node, local))) };
}

export function inspectNode(call: ApiCall): Answer {
  const snapshot = requireManager(call.context).store.view();
  const node = findNode(snapshot, withoutInitWarning(param(call, "id")));
  const body = encodeNode(asKnown(node, call.context.backend.status()));
  const Message = [body.Status.Message, drainWarningOf(snapshot, node)].filter(Boolean).join("; ");
  return { status: 200, body: { ...body, Status: { ...body.Status, ...present({ Message }) } } };
}

export async function postNodeUpdate(call: ApiCall): Promise<Answer> {
  const spec = await readRequest(call, nodeSpec);
  const version = versionParam(call.query, "node");
  const { store } = requireManager(call.context);
  const before = await store.update((tx) => updateNode(tx, param(call, "id"), version, spec));
  // Docker's CLI prints nothing of this answer. `weft why` has the same advice.
  if (
    spec.availability === "drain" &&
    before.spec.availability !== "drain" &&
    before.volumeClaims
  ) {
    const fix = `run ${command("weft", "volume", "move", "--from", nodeName(before))} before the drain`;
    call.context.log.warn("a drain leaves the node's volumes behind", { fix });
  }
  return { status: 200 };
}

export async function deleteNode(call: ApiCall): Promise<Answer> {
  const force = boolParam(call.query, "force");
  const { store } = requireManager(call.context);
  await store.update((tx) => removeNode(tx, param(call, "id"), force));
  return { status: 200 };
}

/** Writes a node's new spec, and returns the node as it was. */
function updateNode(tx: Transaction, reference: string, version: number, spec: NodeSpec): Node {
  const node = findNode(tx, reference);
  checkSequence(node, version);
  checkDefinitionSize(`node ${node.id}`, spec);
  refuseNewProblems(
    misplacedLabels("nodes", spec.labels),
    misplacedLabels("nodes", node.spec.labels),
  );
  if (node.spec.role === "manager" && spec.role === "worker") checkDemotion(tx, node);
  tx.putWritten("node", { ...node, spec });
  return node;
}

export function removeNode(tx: Transaction, reference: string, force: boolean): void {
  const node = findNode(tx, reference);
  if (node.spec.role === "manager") {
    throw rpcError(
      "FailedPrecondition",
      `node ${node.id} is a cluster manager and is a member of the raft cluster. It must be demoted to worker before removal`,
    );
  }
  if (!force && node.status.state !== "down") {
    throw rpcError("FailedPrecondition", `node ${node.id} is not down and can't be removed`);
  }
  const refusal = force ? undefined : removalRefusal(tx, node);
  if (refusal !== undefined) throw rpcError("FailedPrecondition", refusal);
  const claims = placedClaims(tx);
  tx.delete("node", node.id);
  putClaims(tx, claims);
}

function isListed(node: Node, filters: Filters): boolean {
  return (
    filters.prefix("id", [node.id]) &&
    filters.prefix("name", [node.description?.hostname ?? "", node.spec.name ?? ""]) &&
    filters.labels("label", node.description?.engine.labels ?? {}) &&
    filters.labels("node.label", node.spec.labels) &&
    filters.some("role", (role) => ["", node.spec.role].includes(role.toLowerCase())) &&
    // Every member is accepted. There are no pending members.
    filters.some("membership", (membership) => ["", "accepted"].includes(membership.toLowerCase()))
  );
}

function checkWords(filters: Filters, name: string, known: readonly string[]): void {
  for (const word of filters.get(name)) {
    if (word !== "" && !known.includes(word.toLowerCase())) {
      throw new SystemError(`Invalid ${name} filter: '${word}'`);
    }
  }
}
