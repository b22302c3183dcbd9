/** The things that users do to a cluster. All of them are planned operations: they must cost no connection. */
import { ROLE_OPERATIONS } from "../managers/operations.ts";
import { NODE_OPERATIONS } from "./nodes.ts";
import type { Operation } from "./operation.ts";
import { SERVICE_OPERATIONS } from "./services.ts";

export const OPERATIONS: readonly Operation[] = [
  ...SERVICE_OPERATIONS,
  ...NODE_OPERATIONS,
  ...ROLE_OPERATIONS,
];
