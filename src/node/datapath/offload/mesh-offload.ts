/** Attaches the programs of flow offload to the links that the mesh uses. Does nothing on a host without flow offload. */
import type { Meters } from "../../../base/metrics/meters.ts";
import { linkNames } from "../../../kernel/routes/links.ts";
import { isOverlayLink } from "../../../shared/mesh/overlay-links.ts";
import type { MeshView } from "../desired/mesh-view.ts";
import type { Host } from "../host/host.ts";
import type { Drift } from "../plan/drifts.ts";
import type { ViewOnHost } from "../plan/narrow-views.ts";
import { attachPoints, NO_ATTACH_POINTS } from "./attach-points.ts";
import { type Offload, removeOffload } from "./offload.ts";

export interface MeshOffloadComponents {
  readonly offload: Offload | undefined;
  readonly host: Host;
  readonly meters: Meters;
}

export class MeshOffload {
  readonly #offload: Offload | undefined;
  readonly #host: Host;
  readonly #meters: Meters;

  constructor({ offload, host, meters }: MeshOffloadComponents) {
    this.#offload = offload;
    this.#host = host;
    this.#meters = meters;
  }

  attach(on: ViewOnHost): void {
    this.#offload?.apply(fromInside(on), attachPoints(on, this.#host));
    this.#countLinks();
  }

  /** Attaches missing programs and returns what was missing. */
  repair(on: ViewOnHost): readonly Drift[] {
    const repairs = this.#offload?.repair(fromInside(on), attachPoints(on, this.#host)) ?? [];
    this.#countLinks();
    return repairs;
  }

  /** Removes all programs, those of an earlier daemon too. */
  detach(view: MeshView): void {
    this.#offload?.apply(view, NO_ATTACH_POINTS);
    // Overlay networks have programs of their own.
    removeOffload([...linkNames()].filter((name) => !isOverlayLink(name)));
  }

  #countLinks(): void {
    this.#meters.offloadedLinks = this.#offload?.links ?? 0;
  }
}

/** The programs write and compare the headers at the host's links. Behind NAT, those have the host's own address. */
function fromInside({ view, facts: { localAddress } }: ViewOnHost): MeshView {
  if (localAddress === undefined) return view;
  return { ...view, self: { ...view.self, tunnelAddress: localAddress } };
}
