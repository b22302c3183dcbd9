/** Floating addresses that no node can hold or serve, or that something else uses too. */
import { onceForEach } from "../../../base/data/memo.ts";
import { LABELS } from "../../../shared/cluster/labels/label-table.ts";
import { nodeStateOf, servesNothing } from "../../../shared/cluster/nodes/node-state.ts";
import type { FloatingStatus } from "../../../shared/cluster/objects/floating-status.ts";
import type { Node } from "../../../shared/cluster/objects.ts";
import { type Cause, cause } from "../cause.ts";
import type { Subject } from "../subject.ts";
import { namesOf } from "../words.ts";

type Report = FloatingStatus & { readonly node: Node };

/** One pass over the nodes serves all services. A node without its Engine still holds addresses. */
const reportsOf = onceForEach((nodes: readonly Node[]) => {
  const present = nodes.filter((node) => {
    const state = nodeStateOf(node);
    return state.kind === "Engine away" || !servesNothing(state);
  });
  const reports = present.flatMap((node) =>
    (node.description?.floating ?? []).map((status): Report => ({ ...status, node })),
  );
  return { nodeCount: present.length, byAddress: Map.groupBy(reports, ({ address }) => address) };
});

export function floatingCauses({ snapshot, service }: Subject): readonly Cause[] {
  return LABELS.floating.of(service.spec.labels).flatMap((address) => {
    const { nodeCount, byAddress } = reportsOf(snapshot.list("node"));
    const reports = byAddress.get(address) ?? [];
    // Each node reports a new address within a moment.
    const isComplete = reports.length > 0 && reports.length === nodeCount;
    if (isComplete && reports.every(({ link }) => link === undefined)) return noLAN(address);
    const hindrances = [...otherUsers(address, reports), ...failures(address, reports)];
    const isExplained = hindrances.length > 0 || reports.some(isHolder);
    return [
      ...(isExplained ? hindrances : absentHolder(address, snapshot.list("node"))),
      ...obstacles(address, reports),
    ];
  });
}

/** Managers cannot tell whether that node still serves the address' clients. */
function absentHolder(address: string, nodes: readonly Node[]): readonly Cause[] {
  const holders = nodes.filter(
    (node) =>
      nodeStateOf(node).kind === "unreachable" &&
      node.description?.floating?.some((one) => one.address === address && isHolder(one)),
  );
  if (holders.length === 0) return [];
  return [
    cause({
      kind: "floating-address",
      severity: "warning",
      problem: `no reachable node holds the floating address ${address}: its last holder ${namesOf(holders)} is down`,
      fix: "Repair the network between the nodes. A holder that is cut off keeps the address while it serves it with its own tasks.",
      nodeIDs: holders.map(({ id }) => id),
    }),
  ];
}

function noLAN(address: string): Cause {
  return cause({
    kind: "floating-address",
    severity: "failing",
    problem: `no node holds the floating address ${address}: none has an interface in its subnet`,
    fix: `Name a free address of the nodes' LAN in the label ${LABELS.floating.name}. In a cloud, a holder needs the option --floating-program.`,
  });
}

/** A node that does not gossip with the holder takes it for a foreign machine, so then only the holder counts. */
function otherUsers(address: string, reports: readonly Report[]): readonly Cause[] {
  const holders = reports.filter(isHolder);
  const found = (holders.length > 0 ? holders : reports).find(({ usedBy }) => usedBy);
  if (found === undefined) return [];
  return [
    cause({
      kind: "floating-address",
      severity: "failing",
      problem: `the floating address ${address} is in use by another machine, with the MAC address ${found.usedBy}`,
      fix: `Remove the address from that machine and from the range of the DHCP server, or name another one in the label ${LABELS.floating.name}.`,
    }),
  ];
}

function failures(address: string, reports: readonly Report[]): readonly Cause[] {
  const failed = reports.filter(({ problem }) => problem !== undefined);
  const isHeld = reports.some((report) => isHolder(report) && report.problem === undefined);
  return Array.from(
    Map.groupBy(failed, ({ problem }) => problem),
    ([problem, group]) => {
      const nodes = group.map(({ node }) => node);
      return cause({
        kind: "floating-address",
        severity: isHeld ? "warning" : "failing",
        problem: `${namesOf(nodes)} cannot hold the floating address ${address}: ${problem}`,
        fix: "Correct that on the node. It tries again by itself.",
        nodeIDs: nodes.map(({ id }) => id),
      });
    },
  );
}

/** The fault itself has a cause of its own, with its severity and its fix. */
function obstacles(address: string, reports: readonly Report[]): readonly Cause[] {
  const unfit = reports.filter(({ obstacle }) => obstacle !== undefined);
  return Array.from(
    Map.groupBy(unfit, ({ obstacle }) => obstacle),
    ([obstacle, group]) => {
      const nodes = group.map(({ node }) => node);
      const names = namesOf(nodes);
      const state = group.some(isHolder)
        ? `is not fully served by ${names}`
        : `passes over ${names}`;
      return cause({
        kind: "floating-address",
        severity: "warning",
        problem: `the floating address ${address} ${state}: ${obstacle}`,
        fix: "Correct that on the node. The address goes to the node that serves most of its ports.",
        nodeIDs: nodes.map(({ id }) => id),
      });
    },
  );
}

function isHolder({ term }: FloatingStatus): boolean {
  return term !== undefined;
}
