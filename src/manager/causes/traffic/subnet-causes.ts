/** Overlay networks that hide a network of their tasks' hosts. */
import { hiddenRouteText } from "../../../shared/cluster/networks/hidden-routes.ts";
import type { Node } from "../../../shared/cluster/objects.ts";
import type { Cause } from "../cause.ts";
import { merged, nodeOf, type Subject } from "../subject.ts";
import { namesOf } from "../words.ts";

/** The tasks may need no server there, as with a VPN's route to all of 10.0.0.0/8. */
export function subnetCauses({ snapshot, wanted }: Subject): readonly Cause[] {
  return merged(wanted, (task) => {
    const hidden = nodeOf(snapshot, task)?.description?.hiddenRoutes?.find(({ network }) =>
      task.networksAttachments.some((attached) => attached.network.name === network),
    );
    return (
      hidden && {
        kind: "subnet",
        severity: "warning",
        harm: "possible",
        problem: hiddenRouteText(hidden),
        fix: "Move the services to a network with another --subnet. A stack file names it under ipam.",
      }
    );
  });
}

/** The same for nodes. Equal reports are one remark. */
export function subnetRemarks(nodes: readonly Node[]): readonly string[] {
  const reports = nodes.flatMap((node) =>
    (node.description?.hiddenRoutes ?? []).map((hidden) => ({ node, hidden })),
  );
  return Array.from(
    Map.groupBy(reports, ({ hidden }) => hiddenRouteText(hidden)),
    ([text, group]) => `on ${namesOf(group.map(({ node }) => node))}: ${text}`,
  );
}
