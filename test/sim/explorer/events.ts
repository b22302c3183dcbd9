/** The events of the explorer. Users' commands go through the API's own writes. */
import { atOnce } from "../../../src/base/in-parts.ts";
import { promoteCanary } from "../../../src/manager/control/services/canary-writes.ts";
import {
  canRollBack,
  createService,
  rollBackService,
  updateService,
} from "../../../src/manager/control/services/service-writes.ts";
import { planMoves } from "../../../src/manager/rebalancer/plan-moves.ts";
import { startRebalancing } from "../../../src/manager/rebalancer/rebalancer.ts";
import type { Transaction } from "../../../src/manager/store/store.ts";
import type { Node, ServiceSpec } from "../../../src/shared/cluster/objects.ts";
import { replicasOf } from "../../../src/shared/cluster/services/scale-labels.ts";
import { makeNode } from "../../../src/shared/cluster/testing/factories.ts";
import type { ExploredCluster } from "./explored-cluster.ts";
import type { NodeChange } from "./hosts.ts";
import { need } from "./refusal.ts";
import { beginVolumeMove } from "./volume-move.ts";

type Event<Result = void> = (cluster: ExploredCluster, tx: Transaction) => Result;

function request(cluster: ExploredCluster, tx: Transaction) {
  const { id, version } = cluster.service(tx);
  return {
    reference: id,
    version: version.index,
    now: cluster.now,
    registryAuthFrom: "spec",
  } as const;
}

function edit(change: (spec: ServiceSpec) => ServiceSpec): Event {
  return (cluster, tx) =>
    updateService(tx, { ...request(cluster, tx), spec: change(cluster.service(tx).spec) });
}

function deploy(image: string, constraints: readonly string[] = []): Event {
  return edit(({ taskTemplate, ...spec }) => {
    const containerSpec = { ...taskTemplate.containerSpec, image };
    const placement = { ...taskTemplate.placement, constraints };
    return { ...spec, taskTemplate: { ...taskTemplate, containerSpec, placement } };
  });
}

function scale(to: (replicas: number) => number | false): Event {
  return edit((spec) => ({
    ...spec,
    mode: { replicated: { replicas: need(to(replicasOf(spec))) } },
  }));
}

function setLabel(key: string, value: string): Event {
  return edit((spec) => {
    need((spec.labels[key] ?? "false") !== value);
    return { ...spec, labels: { ...spec.labels, [key]: value } };
  });
}

const oldNode: Event<string> = (cluster, tx) => need(cluster.live(tx)[0]?.nodeID);

const newNode: Event<string> = (cluster, tx) => {
  const nodeID = cluster.live(tx).at(-1)?.nodeID;
  return need(nodeID !== oldNode(cluster, tx) && nodeID);
};

export function isOpen(node: Node | undefined): boolean {
  if (node?.description === undefined) return false;
  return node.spec.availability === "active" && node.status.state !== "down";
}

/** One node always stays open. */
function close(which: Event<string>, change: NodeChange): Event {
  return (cluster, tx) => {
    const { id, spec, status } = need(tx.get("node", which(cluster, tx)));
    need(spec.availability !== change.availability && status.state !== change.state);
    need(tx.list("node").some((other) => other.id !== id && isOpen(other)));
    cluster.hosts.change(tx, id, change);
  };
}

function reopen(isMeant: (node: Node) => boolean, change: NodeChange): Event {
  return ({ hosts }, tx) => hosts.change(tx, need(tx.list("node").find(isMeant)).id, change);
}

const TABLE = {
  good: (cluster, tx) => deploy(`v${++cluster.deploys}`)(cluster, tx),
  missing: deploy("missing"),
  sick: deploy("sick"),
  shortLived: deploy("shortLived"),
  unplaceable: deploy("unplaceable", ["node.labels.typo==true"]),
  again: edit((spec) => spec),
  label: setLabel("build", "2"),
  hold: setLabel("weft.hold", "true"),
  unhold: setLabel("weft.hold", "false"),
  up: scale((replicas) => replicas + 1),
  down: scale((replicas) => replicas > 1 && replicas - 1),
  zero: scale((replicas) => replicas > 0 && 0),
  one: scale((replicas) => replicas === 0 && 1),
  rollback(cluster, tx): void {
    need(canRollBack(cluster.service(tx)));
    rollBackService(tx, request(cluster, tx));
  },
  promote: (cluster, tx) => promoteCanary(tx, cluster.service(tx), false),
  recreate(cluster, tx): void {
    const { id, spec } = cluster.service(tx);
    tx.delete("service", id);
    createService(tx, { spec, now: cluster.now });
  },
  drainOld: close(oldNode, { availability: "drain" }),
  drainNew: close(newNode, { availability: "drain" }),
  dieOld: close(oldNode, { state: "down" }),
  dieNew: close(newNode, { state: "down" }),
  activate: reopen(({ spec }) => spec.availability === "drain", { availability: "active" }),
  revive: reopen(({ status }) => status.state === "down", { state: "ready" }),
  /** A host gets its certificate, and never connects. */
  failJoin(_cluster, tx): void {
    const { description: _, ...joined } = makeNode({ id: "n0", state: "unknown" });
    tx.put("node", joined);
  },
  crash: (cluster, tx) => cluster.hosts.report(tx, need(cluster.serving(tx)[0]), "failed"),
  /** The Engine of the newest task restarts. */
  interrupt: (cluster, tx) => cluster.hosts.interrupt(need(cluster.live(tx).at(-1)?.nodeID)),
  /** `play` restarts the control loops around this event. */
  leader({ hosts }, tx): void {
    for (const { id, status } of tx.list("node"))
      if (status.state === "ready") hosts.change(tx, id, { state: "unknown" });
  },
  rebalance(_cluster, tx): void {
    const { moves } = atOnce(planMoves(tx, tx.list("service")));
    need(moves.length > 0 && startRebalancing(tx, moves));
  },
  load(cluster): void {
    cluster.load = need(cluster.load === 0 && 1.4);
  },
  reboot(cluster, tx): void {
    const id = oldNode(cluster, tx);
    need(tx.get("node", id)?.status.state === "ready");
    cluster.hosts.reboot(tx, id);
  },
  /** The host boots without the disk of its volumes. */
  loseDisk(cluster, tx): void {
    const id = oldNode(cluster, tx);
    TABLE.reboot(cluster, tx);
    need(cluster.hosts.volumes.delete(id));
  },
  /** Removes each copy that no program uses. */
  prune({ hosts }, tx): void {
    const used = new Set(Array.from(hosts.programs.values(), ({ nodeID }) => nodeID));
    const pruned = tx
      .list("node")
      .filter(
        ({ id, status }) => status.state === "ready" && hosts.volumes.has(id) && !used.has(id),
      );
    need(pruned.length > 0);
    for (const { id } of pruned) {
      hosts.volumes.delete(id);
      hosts.change(tx, id, {});
    }
  },
  moveVolume: beginVolumeMove,
} satisfies Record<string, Event>;

export type EventName = keyof typeof TABLE;
export const EVENTS: Readonly<Record<EventName, Event>> = TABLE;
