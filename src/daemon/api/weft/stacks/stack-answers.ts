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
