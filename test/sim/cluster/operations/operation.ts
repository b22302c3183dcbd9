/** The form of an operation, and the commands that all of them use. */
import type { Random } from "../../../../src/base/random.ts";
import { type Cluster, CommandError } from "../cluster.ts";
import type { SimNode } from "../node.ts";
import { pick } from "../world/chance.ts";

export interface Operation {
  readonly name: string;
  /** Its frequency beside the others. */
  readonly weight: number;
  /** It leaves each service a serving task, if it has one. */
  readonly keepsServing?: true;
  /** Rejects with CommandError if a command fails. It need not wait until the cluster has done the work. */
  run(cluster: Cluster, random: Random): Promise<void>;
}

/** The operation has nothing to act on, such as a rollback without a service. The user chooses another one. */
export class NotApplicable extends CommandError {}

/** An object as Docker's API shows it. */
export interface Inspected<Spec> {
  readonly ID: string;
  readonly Version: { readonly Index: number };
  readonly Spec: Spec;
}

/** The manager on which a user types the next command. */
export function anyManager(cluster: Cluster, random: Random): SimNode {
  const manager = pick(random, cluster.managers);
  if (manager === undefined) throw new CommandError("no manager runs");
  return manager;
}

/** Reads the object at `path` and sends its changed spec, as `docker service update` and `docker node update` do. */
export async function update<Spec>(
  cluster: Cluster,
  random: Random,
  path: string,
  change: (spec: Spec) => Spec,
  query = "",
): Promise<void> {
  const manager = anyManager(cluster, random);
  const { Version, Spec } = await cluster.ask<Inspected<Spec>>(manager, "GET", path);
  await cluster.ask(
    manager,
    "POST",
    `${path}/update?version=${Version.Index}${query}`,
    change(Spec),
  );
}
