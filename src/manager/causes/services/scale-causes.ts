/** The autoscaler's last decision in words, and its obstacles. */
import { command } from "../../../base/text/shell-command.ts";
import { LABELS } from "../../../shared/cluster/labels/label-table.ts";
import type { Autoscaling, Service } from "../../../shared/cluster/objects.ts";
import { replicasOf, scalePolicyOf } from "../../../shared/cluster/services/scale-labels.ts";
import { pauseOf } from "../../autoscaler/decide.ts";
import { type Cause, cause } from "../cause.ts";
import { advice, update } from "../commands.ts";
import { counted } from "../words.ts";

/** Undefined unless the replicas follow the load. */
export function scalingLines(service: Service): readonly string[] | undefined {
  const policy = scalePolicyOf(service.spec);
  if (policy === undefined) return undefined;
  const { last, obstacle } = service.autoscaling ?? {};
  const pause = pauseOf(service);
  return [
    `${policy.min} to ${policy.max} replicas, with a target of ${counted(policy.cores, "core")} each`,
    last === undefined ? "no change so far" : changeText(last),
    ...(pause === undefined ? [] : [`paused, because ${pause}`]),
    ...(obstacle?.kind === "maximum"
      ? [`the load needs more replicas than ${LABELS.scaleMax.name} allows`]
      : []),
  ];
}

function changeText({ from, to, at, reason, cores }: NonNullable<Autoscaling["last"]>): string {
  const each = `${(cores / from).toFixed(2)} cores each`;
  const reasons = {
    busy: `the tasks used ${each}`,
    quiet: `the tasks used at most ${each} for five minutes`,
    "out-of-range": "the labels did not allow that number",
  };
  const time = `${at.slice(0, 10)} ${at.slice(11, 16)} UTC`;
  return `${to > from ? "grew" : "shrank"} from ${from} to ${to} at ${time}, because ${reasons[reason]}`;
}

export function scaleCauses({ spec, autoscaling }: Service): readonly Cause[] {
  const obstacle = scalePolicyOf(spec) && autoscaling?.obstacle;
  if (obstacle === undefined || obstacle.kind === "maximum") return [];
  if (obstacle.kind === "failing-tasks") {
    const problem =
      "the replicas cannot follow the load, because the tasks fail before their start is over";
    const fix = `Remove the cause of the failures. If that is the load, raise the label ${LABELS.scaleMin.name}.`;
    return [cause({ kind: "scaling", severity: "warning", problem, fix })];
  }
  const words =
    obstacle.kind === "no-room"
      ? {
          problem: `the load needs more replicas, but the cluster has no room: ${obstacle.refusal}`,
          ...advice`Add a node, or relax the service's reservations or placement. To accept the present number, run ${update(spec, "--label-add", `${LABELS.scaleMax.name}=${replicasOf(spec)}`)}.`,
        }
      : {
          problem:
            "the replicas cannot follow the load, because the CPU time of some tasks is unknown",
          fix: `${command("weft", "stats", spec.name)} names the nodes that send no figures, and the reason.`,
        };
  return [cause({ kind: "scaling", severity: "warning", ...words })];
}
