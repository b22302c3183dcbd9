/** Settings of a service that put the data of its volumes at risk, or have no effect. */
import { command } from "../../../base/text/shell-command.ts";
import { isJob, isTaskStateAtLeast } from "../../../shared/cluster/objects.ts";
import { followsVolumes } from "../../../shared/cluster/volumes/local-volumes.ts";
import { replicaDataRemarks } from "../../../shared/cluster/volumes/replica-data.ts";
import { twoWriterWarnings } from "../../../shared/cluster/volumes/two-writers.ts";
import { isDatabase } from "../../orchestrator/placement/databases.ts";
import { type Cause, cause } from "../cause.ts";
import { merged, nodeOf, type Subject } from "../subject.ts";
import { nodeName } from "../words.ts";

const MOUNT_THERE =
  "To keep that data, save it with a dump or 'docker cp' first. Then mount a named volume at exactly this path, and restore the data there.";

export function volumeSettingCauses(subject: Subject): readonly Cause[] {
  return [
    ...unprintedWarnings(subject),
    ...otherOptionCauses(subject),
    ...imageVolumeCauses(subject),
  ];
}

/** `docker stack deploy` prints a service's warnings only when it updates it. Until then they are remarks. */
function unprintedWarnings({ snapshot, service }: Subject): readonly Cause[] {
  const { spec, previousSpec } = service;
  if (previousSpec !== undefined) return [];
  const ofReplicas = replicaDataRemarks(spec).map((problem) => ({ problem, fix: "" }));
  const ofOrder = isDatabase(snapshot, service) ? [] : twoWriterWarnings(spec);
  return [...ofOrder, ...ofReplicas].map(({ problem, fix }) =>
    cause({ kind: "volume", severity: "warning", harm: "none", problem, fix }),
  );
}

/** Each slot's last prepared task counts, because the old options may have made it fail. */
function otherOptionCauses({ snapshot, slots }: Subject): readonly Cause[] {
  const tasks = slots.flatMap(
    (slot) => slot.tasks.findLast(({ status }) => isTaskStateAtLeast(status.state, "ready")) ?? [],
  );
  return merged(tasks, (task) => {
    const volume = task.status.findings?.outdatedVolume;
    const node = nodeOf(snapshot, task);
    if (volume === undefined || node === undefined) return undefined;
    return {
      kind: "volume",
      severity: "warning",
      problem: `volume ${volume} on ${nodeName(node)} has other driver options than the service, and the task uses those of the volume`,
      fix: `The Engine never changes a volume's options: ${command("docker", "volume", "inspect", volume)} shows them there. To apply the service's options, give the volume a new name. No data is copied.`,
    };
  });
}

/** Many images declare a volume for files that need not last, so only a mount that misses them is a problem. */
function imageVolumeCauses({ service, running }: Subject): readonly Cause[] {
  if (isJob(service.spec)) return [];
  return merged(running, ({ status }) => {
    const { imageVolume: path, strandedVolume } = status.findings ?? {};
    if (strandedVolume !== undefined && followsVolumes(service.spec.labels))
      return {
        kind: "volume",
        severity: "warning",
        isLasting: true,
        problem: `the program's files are in the image's volume at ${strandedVolume}, and not in the mount above or below it: the next task starts without them`,
        fix: `${MOUNT_THERE} If these files need not last, mount a volume without a name there.`,
      };
    if (path === undefined) return undefined;
    return {
      kind: "volume",
      severity: "warning",
      harm: "none",
      problem: `the image has a volume at ${path}, and the service mounts none there: each new task starts without its files`,
      fix: MOUNT_THERE,
    };
  });
}
