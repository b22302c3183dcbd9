/** The part of the gossip that the agent uses. */

import type { Mesh } from "../../../shared/mesh/mesh.ts";
import type { AnnouncedEndpoint } from "../../gossip/endpoint-announcements.ts";
import type { EndpointOverrides } from "../mesh/corrected-mesh.ts";
import type { StartingTask } from "./assigned-endpoints.ts";

export interface AgentGossip {
  /** Continues to hide the tasks that the last daemon has hidden, until they answer. Called before the first mesh. */
  restoreHidden(taskIDs: readonly string[]): void;
  setMesh(mesh: Mesh): void;
  /** Sets this node's announcements about its own endpoints. */
  setOwn(own: readonly AnnouncedEndpoint[]): void;
  /** Endpoints that managers know as starting. */
  starting(): ReadonlyMap<string, StartingTask>;
  /** The nodes' announcements, which are newer than the managers' mesh. */
  overrides(): EndpointOverrides;
  /** Calls back when `overrides` has changed. */
  onOverrides(callback: () => void): void;
}
