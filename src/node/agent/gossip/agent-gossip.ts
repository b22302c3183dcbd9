/** The part of the gossip that the agent uses. */

import type { Mesh } from "../../../shared/mesh/mesh.ts";
import type { AnnouncedEndpoint } from "../../gossip/endpoint-announcements.ts";
import type { EndpointCorrections } from "./endpoint-corrections.ts";

export interface AgentGossip {
  readonly endpoints: Pick<
    EndpointCorrections,
    "restoreHidden" | "restoreReady" | "starting" | "overrides" | "onOverrides"
  >;
  setMesh(mesh: Mesh): void;
  /** Sets this node's announcements about its own endpoints. */
  setOwn(own: readonly AnnouncedEndpoint[]): void;
}
