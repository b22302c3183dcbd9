/** Decides which program of flow offload each link has. Pure. */
import { LINK } from "../../../shared/mesh/kernel-names.ts";
import type { ViewOnHost } from "../plan/narrow-views.ts";

/** The program of each link, by the link's name. */
export interface AttachPoints {
  /** For packets that arrive by the link. It depends on where they come from. */
  readonly ingress: ReadonlyMap<string, "weft_client" | "weft_task" | "weft_tunnel">;
  /** For packets that leave by it. */
  readonly egress: ReadonlyMap<string, "weft_out">;
  /** At these links the programs handle only tunnel packets. Their clients take the rules. */
  readonly bridges: ReadonlySet<string>;
  /** Priorities of the host's routing rules by mark. With one of these, the programs leave all packets to the host. */
  readonly markRules: readonly number[];
}

/** The properties of a host that flow offload depends on. */
export interface OffloadHost {
  /** Links by which clients and tunnel packets may arrive. */
  readonly outer: Iterable<string>;
  readonly bridges: ReadonlySet<string>;
  readonly markRules: readonly number[];
}

export const NO_ATTACH_POINTS: AttachPoints = {
  ingress: new Map(),
  egress: new Map(),
  bridges: new Set(),
  markRules: [],
};

/** A host without services and overlay networks has no programs. */
export function attachPoints(
  { view: { services, hostPorts, localLinks, overlayLinks }, facts }: ViewOnHost,
  { outer, bridges, markRules }: OffloadHost,
): AttachPoints {
  const isIdle = services.length + hostPorts.length + localLinks.length === 0;
  if ((isIdle && overlayLinks.length === 0) || !facts.isOffloading) return NO_ATTACH_POINTS;
  const atOuter = Array.from(outer, (link) => [link, "weft_client"] as const);
  if (isIdle) return { ...NO_ATTACH_POINTS, ingress: new Map(atOuter), bridges, markRules };
  return {
    ingress: new Map([
      ...atOuter,
      ...localLinks.map(({ link }) => [link, "weft_task"] as const),
      [LINK, "weft_tunnel"],
    ]),
    egress: new Map([[LINK, "weft_out"]]),
    bridges,
    markRules,
  };
}
