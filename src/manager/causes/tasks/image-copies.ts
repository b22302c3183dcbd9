/** Images without a registry: a task's copy from another node, and images that the cluster has lost or may lose. */

import { bytesText } from "../../../base/text/byte-size.ts";
import type { Service, Task } from "../../../shared/cluster/objects.ts";
import { type Cause, cause } from "../cause.ts";
import { advice, update } from "../commands.ts";

/** The progress of a task's copy. Undefined if it waits for none. */
export function copyProgress({ status }: Task): string | undefined {
  const copy = status.findings?.imageCopy;
  if (copy === undefined || status.state !== "preparing") return undefined;
  const { receivedBytes, sizeBytes } = copy;
  const amount =
    receivedBytes > 0 && receivedBytes >= sizeBytes
      ? bytesText(receivedBytes)
      : `${Math.floor((100 * receivedBytes) / (sizeBytes || 1))}% of ${bytesText(sizeBytes)}`;
  return `copying the image: ${amount}`;
}

/** The problems of the service's image, and of another image that a rollback needs. */
export function imageCauses({ spec, previousSpec, imageProblems = {} }: Service): Cause[] {
  const [present, before] = [spec.taskTemplate, previousSpec?.taskTemplate];
  const isOther = before !== undefined && before.pinnedImage?.id !== present.pinnedImage?.id;
  return (isOther ? [present, before] : [present]).flatMap((template) => {
    const problem = imageProblems[template.pinnedImage?.id ?? ""];
    if (problem === undefined) return [];
    const name = template.containerSpec.image;
    const image = template === present ? `the image ${name}` : `the earlier image ${name}`;
    const lost = {
      problem: `no reachable node has ${image}, which ${template === present ? "new tasks need" : "a rollback needs"}`,
      ...(template === present
        ? advice`Bring back a node that has it. Or build or load it on a manager, and deploy there again or run ${update(spec, "--image", name)}.`
        : {
            fix: "Bring back a node that has it, or do not roll back. The next update ends this warning.",
          }),
    };
    const unarchived = {
      problem: `no node has an archive of ${image}, so a prune can remove its last copy`,
      fix: "The nodes' logs have the reason, such as a full disk under /var/lib/weft.",
    };
    const texts = problem === "lost" ? lost : unarchived;
    return cause({ kind: "image", severity: "warning", ...texts });
  });
}
