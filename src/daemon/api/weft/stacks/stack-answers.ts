/** The request and the answers of `/weft/stacks/NAME`. */
import type { WhyCause } from "../reports/why-answer.ts";

/** The bodies with which `docker stack deploy` would create or update these objects. */
export interface PlanRequest {
  readonly Networks: readonly unknown[];
  readonly Secrets: readonly unknown[];
  readonly Configs: readonly unknown[];
  /** The services' specs. Their secrets and configs count by name, because new ones have no ID yet. */
  readonly Services: readonly unknown[];
  /** The deploy first removes the stack's other services. */
  readonly Prune: boolean;
  /** The services that the files have in a profile. `Prune` spares those that `Services` lacks. */
  readonly Inactive?: readonly string[];
  /** By the service's name, the header X-Registry-Auth. An empty one removes the stored login, and an absent one keeps it. */
  readonly Logins?: Readonly<Record<string, string>>;
  /** The paths of the stack's files, from the first file's directory. */
  readonly Files?: readonly string[];
  /** The same for the files with variables, such as `.env`. */
  readonly EnvFiles?: readonly string[];
  /** The remotes of their Git repository, as "team/shop". */
  readonly Remotes?: readonly string[];
  /** The user has named the stack, so it may have been deployed from other files. */
  readonly IsNamed?: boolean;
  readonly User?: string;
  readonly Commit?: string;
}

export interface RollbackRequest {
  /** The release to return to. By default, the last good release before the one that runs. */
  readonly Number?: number;
  /** An older image may open stored files too. */
  readonly Force?: boolean;
  readonly User?: string;
}

/** An item of `/weft/stacks/NAME/images`: the image of a service with stored files. */
export interface KeptImageAnswer {
  readonly Service: string;
  readonly Image: string;
  /** The image's platforms, as in the service's placement. */
  readonly Platforms?: readonly object[];
}

export interface StackAddress {
  readonly Service: string;
  /** The address, as "https://shop.example.com/", "192.0.2.1:8080/tcp", or "192.0.2.1:10000-12000/udp". */
  readonly Address: string;
  /** For a port: where else it answers, as "every node". */
  readonly Scope?: string;
  /** For a port of a service with stored files that admits all clients: the entry of `ports` without its address, as "5432:5432". */
  readonly OpenPort?: string;
}

/** An item of `/weft/stacks/NAME/releases`, which lists the newest first. It has no value of a spec. */
export interface ReleaseAnswer {
  readonly Number: number;
  readonly CreatedAt: string;
  readonly User: string;
  readonly Files: readonly string[];
  readonly Commit?: string;
  /** The release that `weft rollback` has committed again. */
  readonly Repeats?: number;
  readonly Result: "under way" | "good" | "failed" | "replaced";
  readonly EndedAt?: string;
  /** Why it has failed, or what has replaced it, as a sentence without a full stop. */
  readonly Reason?: string;
  /** The stack's services have its versions. At most one release has this. */
  readonly Runs?: true;
  /** It is under way only because this service's canary waits for `weft promote`. */
  readonly Canary?: string;
  /** It has failed, and its services have recovered without a change. */
  readonly Recovered?: true;
  /** The details, if it has failed. */
  readonly Failure?: FailureAnswer;
}

export interface FailureAnswer {
  readonly Service: string;
  /** The task whose log shows the failure. Absent if no program has started. */
  readonly TaskID?: string;
  readonly Error?: string;
  readonly IsUndone: boolean;
  /** The problems that `weft why` had for the task. */
  readonly Causes?: readonly Pick<WhyCause, "Problem" | "Fix" | "Output">[];
  /** The services that the undo or the rollback has not returned. */
  readonly Stayed: readonly StayAnswer[];
}

export interface StayAnswer {
  readonly Service: string;
  readonly As: "database" | "job" | "new" | "refused";
  /** The cluster's reason, for `refused`. */
  readonly Reason?: string;
}

/** Says who has made a release, and by which command. */
export function makingText(user: string, number: number, repeats: number | undefined): string {
  return repeats === undefined
    ? `${user} has deployed release ${number}`
    : `${user} has rolled back to release ${repeats}`;
}
