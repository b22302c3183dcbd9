/** The warning about networks whose packets cross between public addresses in plain text. */

import { command, commandLine } from "../../../base/text/shell-command.ts";
import { shortList } from "../../../base/text/short-list.ts";
import { nodeStateOf } from "../../../shared/cluster/nodes/node-state.ts";
import type { Attachment, Network, Service } from "../../../shared/cluster/objects.ts";
import {
  isUndecided,
  needsEncryption,
  obstaclesToEncryption,
  tunnelAddressOf,
} from "../../store/queries/encryption.ts";
import type { Snapshot } from "../../store/store.ts";
import { namesOf, nodeName } from "../words.ts";

export interface Exposure {
  readonly problem: string;
  readonly fix: string;
}

/** Undefined with private addresses or a single node. A network that has opted out is not named. */
export function exposureOf(snapshot: Snapshot): Exposure | undefined {
  const nodes = snapshot.list("node").filter((node) => nodeStateOf(node).kind !== "left");
  const exposed = nodes.filter((node) => needsEncryption([tunnelAddressOf(node)]));
  const networks = snapshot.list("network").filter(({ spec }) => isUndecided(spec));
  if (nodes.length < 2 || exposed.length === 0 || networks.length === 0) return undefined;
  const names = shortList(networks.map(({ spec }) => spec.name).sort());
  return {
    problem: `${namesOf(exposed)} ${exposed.length === 1 ? "has a public address" : "have public addresses"}, and these networks are not encrypted between the nodes: ${names}`,
    fix: stepsToEncrypt(snapshot, networks),
  };
}

const SWITCH_ON = "weft encryption on";

/** Commands for pasting. They avoid `docker stack rm`, which fails on a network that another stack uses. */
export function stepsToEncrypt(snapshot: Snapshot, networks: readonly Network[]): string {
  const { services, attachments } = obstaclesToEncryption(snapshot, networks);
  const replaced = networks.filter(({ spec }) => !spec.ingress);
  const removals = [...removal("service", services), ...removal("network", replaced)];
  if (removals.length === 0 && attachments.length === 0) return `run '${SWITCH_ON}'`;
  // If a node cannot encrypt, the first command fails before a service is removed.
  const steps = [`${SWITCH_ON} >/dev/null`, ...removals, SWITCH_ON].join(" && ");
  return [
    "plan an interruption, and have your stack files and 'create' commands at hand",
    ...attachments.map((attachment) => disconnection(snapshot, attachment)),
    `On a manager, run '${steps}'`,
    "Then create the networks and services again. Their named volumes stay",
    ...(attachments.length === 0 ? [] : ["Connect the containers again too"]),
  ].join(". ");
}

function removal(kind: string, objects: readonly (Network | Service)[]): readonly string[] {
  const names = objects.map(({ spec }) => spec.name).sort();
  return names.length === 0 ? [] : [commandLine("docker", kind, "rm", ...names)];
}

function disconnection(
  snapshot: Snapshot,
  { nodeID, networkID, containerName }: Attachment,
): string {
  const node = snapshot.get("node", nodeID);
  const network = snapshot.get("network", networkID)?.spec.name ?? networkID;
  return `On ${node ? nodeName(node) : nodeID}, run ${command("docker", "network", "disconnect", network, containerName)}`;
}
