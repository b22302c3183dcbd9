/** The changes of a deploy or a rollback, as clients get them. */

export interface PlanAnswer {
  /** The services, sorted by name, without the refused ones. */
  readonly Services: readonly PlannedService[];
  /** The errors that the deploy would meet, as "service shop_web: …". */
  readonly Refusals: readonly string[];
  /** The other objects that change, as "secret shop_users". It lacks new ones, and those that a service's change shows. */
  readonly Others: readonly string[];
  readonly Warnings: readonly string[];
  /** For a rollback, the release to which it returns. */
  readonly Repeats?: number;
  /** For a rollback, the services that do not go back without force, because a newer image has run on their stored files. */
  readonly Stayed?: readonly string[];
}

export interface CommitAnswer extends PlanAnswer {
  /** The release to wait for. */
  readonly Release: number;
  /** Whether the commit has made that release. False if nothing has changed since it. */
  readonly IsNew: boolean;
}

export interface PlannedService {
  readonly Name: string;
  /**
   * What the plan does with the service. `run`: a job without a change runs again. `retry`: so does a service whose last
   * update has failed. `left` and `inactive`: the stack has the service, and the request does not. `database` and `job`: a
   * rollback leaves it as it is.
   */
  readonly Action:
    | ("create" | "change" | "keep" | "run" | "retry" | "remove")
    | ("left" | "inactive" | "database" | "job");
  /** The settings that change, as "image" or "env". */
  readonly Fields?: readonly string[];
}
