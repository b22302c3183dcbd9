/** The request and the answers of `/weft/stacks/NAME`. */

/** The bodies with which `docker stack deploy` would create or update these objects. */
export interface PlanRequest {
  readonly Networks: readonly unknown[];
  readonly Secrets: readonly unknown[];
  readonly Configs: readonly unknown[];
  /** Their secrets and configs count by name, because new ones have no ID yet. */
  readonly Services: readonly unknown[];
  /** The deploy first removes the stack's other services. */
  readonly Prune: boolean;
}

export interface PlanAnswer {
  /** Sorted by name. It lacks the refused ones. */
  readonly Services: readonly PlannedService[];
  /** The errors that the deploy would meet, as "service shop_web: …". */
  readonly Refusals: readonly string[];
}

export interface PlannedService {
  readonly Name: string;
  /** `run`: a job without a change runs again. `left`: the stack has the service, and the request does not. */
  readonly Action: "create" | "change" | "keep" | "run" | "remove" | "left";
  /** The settings that change, as "image" or "env". */
  readonly Fields?: readonly string[];
}

export interface StackAddress {
  readonly Service: string;
  /** As "https://shop.example.com/", or "192.0.2.1:8080/tcp". */
  readonly Address: string;
  /** For a port: where else it answers, as "every node". */
  readonly Scope?: string;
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
  /** The stack's services have its versions, apart from databases and jobs. At most one release has this. */
  readonly Runs?: true;
  /** Present if it has failed. */
  readonly Failure?: FailureAnswer;
}

export interface FailureAnswer {
  readonly Service: string;
  readonly TaskID?: string;
  readonly Error?: string;
  readonly IsUndone: boolean;
  /** The services that the undo has left as they are. */
  readonly Stayed: readonly { readonly Service: string; readonly As: "database" | "job" | "new" }[];
}
