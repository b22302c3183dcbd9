/**
 * Finds out whether this node reaches half of the nodes. It asks them, because the gossip's states are wrong for seconds
 * at both ends of a partition.
 */
import { type Clock, within } from "../../base/clock.ts";
import type { Election } from "./election.ts";

/** A larger cluster is represented by so many nodes. They are the same on both sides of a partition. */
const COUNTED_MAX = 15;
/** A later answer does not count. */
const ANSWER_MS_MAX = 400;

export interface HeadCountComponents {
  readonly nodeID: string;
  readonly clock: Clock;
  readonly gossip: { answers(nodeID: string): Promise<boolean> };
}

/** Resolves as soon as the result is certain. */
export async function reachesHalf(
  { nodeID: self, clock, gossip }: HeadCountComponents,
  { contenders }: Election,
): Promise<boolean> {
  const counted = contenders.slice(0, COUNTED_MAX).map(({ node }) => node.nodeID);
  const certain = Promise.withResolvers<void>();
  const count = { yes: 0, no: 0 };
  const isHalf = () => count.yes * 2 >= counted.length;
  const ask = async (nodeID: string) => {
    const hasAnswered = nodeID === self || (await gossip.answers(nodeID));
    count[hasAnswered ? "yes" : "no"] += 1;
    if (isHalf() || count.no * 2 > counted.length) certain.resolve();
  };
  await within(
    clock,
    ANSWER_MS_MAX,
    Promise.race([certain.promise, Promise.all(counted.map(ask))]),
  );
  return isHalf();
}
