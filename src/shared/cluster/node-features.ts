/** What only some nodes can do. A node lists its features in its description, and gets no task that needs another one. */
import { containerOptionsOf } from "./container-labels.ts";
import type { Node, Task } from "./objects.ts";

interface Feature {
  /** The feature in a sentence, as in "no support for container options". */
  readonly title: string;
  readonly isNeededBy: (task: Task) => boolean;
}

/** By the name that nodes report. A name never changes. */
const FEATURES = {
  "container-options": {
    title: "container options",
    isNeededBy: ({ spec }) => containerOptionsOf(spec.containerSpec) !== undefined,
  },
  // An earlier version still runs such a task from an image that the user has loaded on the node.
  "image-copies": { title: "images without a registry", isNeededBy: () => false },
  // An earlier version runs no proxy. The other nodes' proxies still reach its tasks.
  "http-routes": { title: "host names", isNeededBy: () => false },
  // An earlier version gives all tasks equal shares. It runs the service's tasks all the same.
  balancing: { title: "near tasks, sticky clients and canaries", isNeededBy: () => false },
  "floating-addresses": { title: "floating addresses", isNeededBy: () => false },
  // An earlier version does not get the ports that have a `sharer`.
  "shared-ports": { title: "one port for several services", isNeededBy: () => false },
} as const satisfies Readonly<Record<string, Feature>>;

export type NodeFeature = keyof typeof FEATURES;

/** The features of this version. */
export const NODE_FEATURES = Object.keys(FEATURES) as readonly NodeFeature[];

export function featuresNeededBy(task: Task): readonly NodeFeature[] {
  return NODE_FEATURES.filter((name) => FEATURES[name].isNeededBy(task));
}

export function hasFeature({ description }: Node, name: NodeFeature): boolean {
  return description?.features?.includes(name) === true;
}

export function featureTitle(name: NodeFeature): string {
  return FEATURES[name].title;
}
