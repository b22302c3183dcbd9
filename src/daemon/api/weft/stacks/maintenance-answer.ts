/** The answer of `/weft/stacks/NAME/maintenance`. */
export interface MaintenanceAnswer {
  /** The stack's host names, each with its path. */
  readonly Names: readonly string[];
  /** The stack's services with `weft.http.default`, which show no page. */
  readonly Defaults: readonly string[];
  /** The nodes that may serve clients, and have not confirmed the change. */
  readonly Late: readonly string[];
  /** The nodes that are down. They get the change when they return. */
  readonly Down: readonly string[];
}
