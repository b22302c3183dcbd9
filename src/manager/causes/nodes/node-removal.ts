/** Says beforehand what `docker node rm` does to data, because that command can print no warning. */

import { command } from "../../../base/text/shell-command.ts";
import type { Node } from "../../../shared/cluster/objects.ts";
import { nounsOf } from "../../../shared/cluster/volumes/copy-records.ts";
import { onlyCopiesOn } from "../../local-volumes/only-copies.ts";
import { type Snapshot } from "../../store/store.ts";
import { nodeName, someOf } from "../words.ts";
import { restoreOffer } from "./restore-offer.ts";

/** The ways to continue without the node. It begins with a space. A restore comes first, because a removal starts tasks empty. */
export function waysWithout(snapshot: Snapshot, node: Node): string {
  return `${restoreOffer(snapshot, onlyCopiesOn(snapshot, node))} ${removalFix(node)}`;
}

/** The commands have the node's ID, because a host that has joined again has two nodes of one name. */
export function removalFix({ id, spec, status, volumeClaims = [] }: Node): string {
  const demotion = spec.role === "manager" ? `${command("docker", "node", "demote", id)} and ` : "";
  const flags = status.state !== "down" || volumeClaims.length > 0 ? ["--force"] : [];
  const commands = `${demotion}${command("docker", "node", "rm", ...flags, id)}`;
  if (volumeClaims.length === 0)
    return `If it is gone for good, run ${commands}. Its tasks then start without the data on its disks.`;
  const volumes = nounsOf(volumeClaims.map(({ volume }) => volume));
  return `Only if the data of ${volumes} is lost for good, run ${commands}. That ends the wait of all its tasks, which then start without that data.`;
}

/** Undefined if the cluster loses no data with the node. */
export function removalRefusal(snapshot: Snapshot, node: Node): string | undefined {
  const copies = onlyCopiesOn(snapshot, node);
  if (copies.length === 0) return undefined;
  const services = someOf(copies.map(({ service }) => service));
  const data = nounsOf(copies.map(({ volume }) => volume));
  const name = nodeName(node);
  const offer = node.status.state === "ready" ? "" : restoreOffer(snapshot, copies);
  return `node ${name} has the only copy of the data of ${services}, in ${data}. Bring the node back, and run ${command("weft", "volume", "move", "--from", name)}.${offer} To give that data up, use --force`;
}
