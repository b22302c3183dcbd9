/** Lists in messages have a limit, because a service may have ten thousand ports and a cluster a thousand nodes. */

const NAMED_MAX = 10;

/** As "a, b, c and 17 more". */
export function shortList(items: readonly string[], separator = ", ", max = NAMED_MAX): string {
  const named = items.slice(0, max).join(separator);
  return items.length <= max ? named : `${named} and ${items.length - max} more`;
}
