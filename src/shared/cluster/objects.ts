/**
 * The cluster's objects as the store holds them. Fields are those of Docker's JSON with a lower first letter (`NodeID`
 * is `nodeID`). Durations are nanoseconds where Docker's are, and times are RFC 3339 strings.
 *
 * Every field has one writer, as docs/internals/architecture.md lists. Objects are never changed in place. A store transaction
 * writes a new version.
 */

export type * from "./objects/autoscaling.ts";
export * from "./objects/cluster.ts";
export * from "./objects/container-spec.ts";
export * from "./objects/copy-record.ts";
export type * from "./objects/meta.ts";
export type * from "./objects/network.ts";
export * from "./objects/node.ts";
export * from "./objects/payload.ts";
export * from "./objects/ports.ts";
export type * from "./objects/privileges.ts";
export type * from "./objects/proxy-problem.ts";
export type * from "./objects/rebalancing.ts";
export * from "./objects/service.ts";
export * from "./objects/task.ts";
export * from "./objects/task-findings.ts";
export * from "./objects/volume.ts";
export * from "./objects/volume-move.ts";
