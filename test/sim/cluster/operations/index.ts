/** The things that users do to a cluster. All of them are planned operations: they must cost no connection. */

import { ROLE_OPERATIONS } from "../managers/operations.ts";
import { CANARY } from "./canary.ts";
import { FLOATING_OPERATIONS } from "./floating.ts";
import { DEPLOY_BATCH } from "./jobs.ts";
import { CLUSTER_OPERATIONS, NODE_OPERATIONS } from "./nodes.ts";
import type { Operation } from "./operation.ts";
import { REBALANCE } from "./rebalance.ts";
import { RELEASE_OPERATIONS } from "./releases.ts";
import { RUSH } from "./scaling.ts";
import { SERVICE_OPERATIONS } from "./services.ts";
import { SITES } from "./sites.ts";
import { TIMING_OPERATIONS } from "./timing.ts";
import { MOVE_VOLUME } from "./volume-move.ts";
import { CHOOSE_STAY } from "./volume-policy.ts";

/** Two users at once work in different areas. Within one they could take down two managers, or undo each other's work. */
export const AREAS: readonly (readonly Operation[])[] = [
  [
    ...SERVICE_OPERATIONS,
    ...TIMING_OPERATIONS,
    ...RELEASE_OPERATIONS,
    DEPLOY_BATCH,
    SITES,
    ...FLOATING_OPERATIONS,
    CANARY,
    RUSH,
    MOVE_VOLUME,
    CHOOSE_STAY,
  ],
  [...NODE_OPERATIONS, ...ROLE_OPERATIONS, REBALANCE],
  CLUSTER_OPERATIONS,
];

export const OPERATIONS: readonly Operation[] = AREAS.flat();
