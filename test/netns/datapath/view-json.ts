/** A view as a line of JSON, with the set of reserved ports as a list. */
import type { MeshView } from "../../../src/node/datapath/desired/mesh-view.ts";

export function viewToJSON(view: MeshView): unknown {
  return { ...view, reservedPorts: [...view.reservedPorts] };
}

/** The text comes from `viewToJSON` in the same test, so it is not checked. */
export function viewFromJSON(value: unknown): MeshView {
  const view = value as Omit<MeshView, "reservedPorts"> & { reservedPorts: string[] };
  return { ...view, reservedPorts: new Set(view.reservedPorts) };
}
