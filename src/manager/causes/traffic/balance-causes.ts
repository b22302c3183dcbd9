/** Ways to choose a task that do not have the effect that their user expects. */

import { command } from "../../../base/text/shell-command.ts";
import { OWN_NODE } from "../../../shared/cluster/labels/balance-values.ts";
import { LABELS } from "../../../shared/cluster/labels/label-table.ts";
import {
  isOnHostNetwork,
  isPredefined,
} from "../../../shared/cluster/networks/predefined-networks.ts";
import type { Node, ServiceSpec } from "../../../shared/cluster/objects.ts";
import { balanceLabelsOf, preferredValueOf } from "../../../shared/cluster/ports/balance-labels.ts";
import { hasRouteLabels } from "../../../shared/cluster/routes/http-labels.ts";
import { canaryPercentOf } from "../../../shared/cluster/services/canary.ts";
import { type Cause, cause } from "../cause.ts";
import type { Subject } from "../subject.ts";

export function balanceCauses({ snapshot, service, wanted }: Subject): readonly Cause[] {
  const hasCanary = wanted.some((task) => canaryPercentOf(task) !== undefined);
  return causesOf(service.spec, snapshot.list("node"), hasCanary);
}

/** The same for a spec that a client writes, as warnings for Docker's CLI. */
export function balanceWarnings(spec: ServiceSpec, nodes: readonly Node[]): readonly string[] {
  return causesOf(spec, nodes, false).map(({ problem, fix }) => `${problem}. ${fix}`);
}

function causesOf(spec: ServiceSpec, nodes: readonly Node[], hasCanary: boolean): Cause[] {
  const { prefer, sticky } = balanceLabelsOf(spec.labels);
  const label = sticky ? LABELS.sticky.name : prefer && LABELS.prefer.name;
  const rules = [...(label ? [`label ${label}`] : []), ...(hasCanary ? [CANARY_SHARE] : [])];
  if (rules.length === 0) return [];
  const paths = pathsOf(spec);
  // A preference holds by itself for a host-mode port, which leads to the node's own task.
  const bypassed = rules.filter(
    (rule) => rule !== `label ${LABELS.prefer.name}` || !paths.isBalanced,
  );
  const bypasses = bypassed.flatMap((rule) => bypassCauses(rule, paths));
  if (!paths.isBalanced) return bypasses;
  return [...bypasses, ...preferenceCauses(prefer, spec, nodes)];
}

const CANARY_SHARE = "the canary's share";

/** How clients reach a service's tasks. */
interface Paths {
  /** It has a port in the mesh, a virtual IP or a host name. */
  readonly isBalanced: boolean;
  readonly hasHostPorts: boolean;
  /** Its name resolves to the tasks' own addresses. */
  readonly isDNSRR: boolean;
}

function pathsOf({ endpointSpec, taskTemplate, labels }: ServiceSpec): Paths {
  if (isOnHostNetwork(taskTemplate))
    return { isBalanced: false, hasHostPorts: true, isDNSRR: false };
  const { ports = [], mode } = endpointSpec ?? {};
  const hasNetwork = (taskTemplate.networks ?? []).some(({ target }) => !isPredefined(target));
  const hostPorts = ports.filter(({ publishMode }) => publishMode === "host");
  const isInMesh = ports.length > hostPorts.length || hasRouteLabels({ labels });
  return {
    isBalanced: isInMesh || (hasNetwork && mode !== "dnsrr"),
    hasHostPorts: hostPorts.length > 0,
    isDNSRR: hasNetwork && mode === "dnsrr",
  };
}

function bypassCauses(rule: string, { isBalanced, hasHostPorts, isDNSRR }: Paths): Cause[] {
  const causes: Cause[] = [];
  if (hasHostPorts) {
    const problem = `${rule} has no effect on host-mode ports, which always lead to their node's own task`;
    causes.push(warning(problem, "Publish the ports in the mesh, without mode=host."));
  }
  if (isDNSRR && !isBalanced) {
    const problem = `${rule} has no effect with the endpoint mode dnsrr, in which clients choose a task themselves`;
    causes.push(warning(problem, "Use the endpoint mode vip."));
  }
  // A canary is also useful for a service without clients.
  if (causes.length === 0 && !isBalanced && rule !== CANARY_SHARE) {
    const problem = `${rule} has no effect, because the service has no published port and no virtual IP`;
    causes.push(warning(problem, "Publish a port, add an overlay network, or remove the label."));
  }
  return causes;
}

function preferenceCauses(
  prefer: string | undefined,
  { labels }: ServiceSpec,
  nodes: readonly Node[],
): Cause[] {
  if (prefer === OWN_NODE) {
    const [address] = LABELS.floating.of(labels);
    if (address === undefined) return [];
    const problem = `label ${LABELS.prefer.name}=node sends all clients of the floating address ${address} to the tasks of the one node that holds it`;
    return [
      warning(
        problem,
        `Remove the label ${LABELS.prefer.name}, so that all tasks share these clients.`,
      ),
    ];
  }
  if (prefer === undefined || nodes.some((node) => preferredValueOf(prefer, node) !== ""))
    return [];
  const key = prefer.replace(/^\w+\.labels\./, "");
  const how = prefer.startsWith("engine.")
    ? `Add the label ${key} to the configuration of each Docker Engine`
    : `Run ${command("docker", "node", "update", "--label-add", `${key}=VALUE`, "NODE")} for each node`;
  const problem = `label ${LABELS.prefer.name} has no effect, because no node has the label ${key}`;
  return [warning(problem, `${how}. For a node's own tasks, write ${LABELS.prefer.name}=node.`)];
}

function warning(problem: string, fix: string): Cause {
  return cause({ kind: "label", severity: "warning", harm: "none", problem, fix });
}
