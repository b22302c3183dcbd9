/** What only some nodes can do. A node lists its features in its description. */
import type { Node } from "../objects.ts";

/** A node of 0.3.0 does not get the ports that have a `sharer`. */
const NEW_FEATURES = ["symptoms", "shared-ports", "volume-moves"] as const;

/** The features of this version. Every node has the first five, but managers of 0.3.0 ask for them. A name never changes. */
export const NODE_FEATURES: readonly string[] = [
  "container-options",
  "image-copies",
  "http-routes",
  "balancing",
  "floating-addresses",
  ...NEW_FEATURES,
];

export function hasFeature({ description }: Node, name: (typeof NEW_FEATURES)[number]): boolean {
  return description?.features?.includes(name) === true;
}
