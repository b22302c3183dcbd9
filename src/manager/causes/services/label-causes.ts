/** Labels that close a port, or that have no effect. */

import { onceForEach } from "../../../base/data/memo.ts";
import { isWithin } from "../../../base/net/ip-address.ts";
import { isLinkName } from "../../../base/net/link-name.ts";
import {
  containerLabelProblems,
  ownLabelProblems,
} from "../../../shared/cluster/labels/label-problems.ts";
import { LABELS } from "../../../shared/cluster/labels/label-table.ts";
import type { Node, Service } from "../../../shared/cluster/objects.ts";
import { portsText } from "../../../shared/cluster/ports/port-texts.ts";
import { publishAccess } from "../../../shared/cluster/ports/publish-labels.ts";
import { httpRoutesOf, publicPortOf } from "../../../shared/cluster/routes/http-labels.ts";
import { type Cause, cause } from "../cause.ts";
import type { Subject } from "../subject.ts";
import { isInMesh, portKey } from "../traffic/port-causes.ts";
import { someOf } from "../words.ts";

/** The hosts' addresses, with those that nodes do not report. */
const addressesOf = onceForEach((nodes: readonly Node[]) => [
  ...nodes.flatMap(({ description }) => description?.addresses ?? []),
  "127.0.0.1",
  "::1",
]);

/** Ports that a label binds to networks in which no node has an address. Nodes report missing interfaces themselves. */
export function unboundCauses({ snapshot, service }: Subject): readonly Cause[] {
  // Its ports are answered at these addresses in any case.
  if (LABELS.floating.of(service.spec.labels).length > 0) return [];
  const proxied = new Set(httpRoutesOf(service.spec).map(publicPortOf));
  const ofRoute = [...proxied].map(
    (publishedPort) => ({ protocol: "tcp", publishedPort }) as const,
  );
  const groups = Map.groupBy(
    [...(service.endpoint?.ports ?? []).filter(isInMesh), ...ofRoute],
    ({ publishedPort }) => publishAccess(service.spec.labels, publishedPort).boundTo,
  );
  const isPresent = (word: string) =>
    isLinkName(word) || addressesOf(snapshot.list("node")).some((each) => isWithin(each, word));
  return Array.from(groups).flatMap(([boundTo, ports]) => {
    if (boundTo === undefined || boundTo.some(isPresent)) return [];
    return cause({
      kind: "closed-port",
      severity: "failing",
      problem: `${portsText(ports)}: no node has an address in ${someOf(boundTo)}`,
      fix: "Name addresses or interfaces of the hosts in the label weft.publish.address, or remove it.",
      ports: ports.map(portKey),
    });
  });
}

/** The API refuses these problems, but earlier versions have stored them. Labels change rarely, and are compared once. */
export const labelCauses = onceForEach(({ spec }: Service): readonly Cause[] => [
  ...ownLabelProblems(spec).map((problem) => labelCause(problem, "--label")),
  ...containerLabelProblems(spec.taskTemplate.containerSpec, spec.labels).map((problem) =>
    labelCause(problem, "--container-label"),
  ),
]);

function labelCause(problem: string, flag: string): Cause {
  const fix = `Correct the label with ${flag}-rm and ${flag}-add, or in the stack file.`;
  return cause({ kind: "label", severity: "warning", problem, fix, isLasting: true });
}
