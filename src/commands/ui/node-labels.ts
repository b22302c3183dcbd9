/** Reads the labels of a node and of its Engine, and spells them as constraints do. */

import * as v from "valibot";

const labelled = v.optional(
  v.object({ Labels: v.optional(v.record(v.string(), v.string()), {}) }),
  {},
);
const inspected = v.object({
  Spec: labelled,
  Description: v.optional(v.object({ Engine: labelled }), {}),
});

export async function readNodeLabels(
  ask: (path: string) => Promise<unknown>,
  nodeID: string,
): Promise<readonly string[]> {
  const { Spec, Description } = v.parse(
    inspected,
    await ask(`/nodes/${encodeURIComponent(nodeID)}`),
  );
  return Object.entries({ node: Spec, engine: Description.Engine }).flatMap(([owner, { Labels }]) =>
    Object.entries(Labels)
      .map(([key, value]) => `${owner}.labels.${key}=${value}`)
      .sort(),
  );
}
