/** Says beforehand what `docker node rm` does, because that command can print no warning. */
import { command } from "../../../base/text/shell-command.ts";
import type { Node } from "../../../shared/cluster/objects.ts";
import { someOf } from "../words.ts";

/** The commands have the node's ID, because a host that has joined again has two nodes of one name. */
export function removalFix({ id, spec, volumeClaims = [] }: Node): string {
  const demotion = spec.role === "manager" ? `${command("docker", "node", "demote", id)} and ` : "";
  const commands = `${demotion}${command("docker", "node", "rm", id)}`;
  if (volumeClaims.length === 0)
    return `If it is gone for good, run ${commands}. Its tasks then start without the data on its disks.`;
  const volumes = someOf(volumeClaims.map(({ volume }) => volume));
  return `Only if the data of volume ${volumes} is lost for good, run ${commands}. That ends the wait of all its tasks, which then start without that data.`;
}
