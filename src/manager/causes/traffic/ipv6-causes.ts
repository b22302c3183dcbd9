/** IPv6 addresses in `weft.publish.address` that no task serves. The userspace proxy reaches a port only at 127.0.0.1. */
import { isOfIPv6, isWithin } from "../../../base/net/ip-address.ts";
import { isLinkName } from "../../../base/net/link-name.ts";
import { LABELS } from "../../../shared/cluster/labels/label-table.ts";
import { portsText } from "../../../shared/cluster/ports/port-texts.ts";
import { publishAccess } from "../../../shared/cluster/ports/publish-labels.ts";
import { type Cause, cause } from "../cause.ts";
import { advice, update } from "../commands.ts";
import type { Subject } from "../subject.ts";
import { waitedMs } from "../tasks/task-waits.ts";
import { someOf } from "../words.ts";
import { isInMesh, portKey } from "./port-causes.ts";

const PROXY_TARGET = "127.0.0.1";
/** A node finds a new task's IPv6 sockets within this time. */
const DISCOVERY_MS = 10_000;

export function ipv6Causes({
  service: { spec, endpoint },
  running,
  nowMs,
}: Subject): readonly Cause[] {
  const boundOf = (port: number) => publishAccess(spec.labels, port).boundTo ?? [];
  const ports = (endpoint?.ports ?? [])
    .filter(isInMesh)
    .filter(({ protocol, publishedPort, targetPort }) => {
      const boundTo = boundOf(publishedPort);
      if (!boundTo.some(isOfIPv6) || boundTo.some(hasProxyTarget)) return false;
      return !running.some(({ status }) => status.ipv6Ports?.includes(`${protocol}/${targetPort}`));
    });
  if (ports.length === 0 || !running.some((task) => waitedMs(task, nowMs) > DISCOVERY_MS))
    return [];
  return Array.from(
    Map.groupBy(ports, ({ publishedPort }) => boundOf(publishedPort).join()),
    ([bound, alike]) => {
      const boundTo = bound.split(",");
      const numbers = [...new Set(alike.map(({ publishedPort }) => publishedPort))];
      const labels = numbers.flatMap((port) => [
        "--label-add",
        `${LABELS.publishAddress.name}.${port}=${bound},${PROXY_TARGET}`,
      ]);
      // Another service of a shared port may have that address.
      const canProxy = alike.every(({ protocol, sharer }) => protocol !== "sctp" && !sharer);
      return cause({
        kind: "closed-port",
        severity: boundTo.every(isOfIPv6) ? "failing" : "warning",
        problem: `${portsText(alike)}: ${someOf(boundTo.filter(isOfIPv6))} is not served, because the tasks listen only on IPv4`,
        ...advice`Make the program listen on [::].${canProxy ? advice` Or let Weft pass IPv6 clients on through ${PROXY_TARGET}: run ${update(spec, ...labels)}.` : ""}`,
        ports: alike.map(portKey),
      });
    },
  );
}

function hasProxyTarget(word: string): boolean {
  return isLinkName(word) ? word === "lo" : isWithin(PROXY_TARGET, word);
}
