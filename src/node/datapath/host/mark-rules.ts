/** Finds routing rules that flow offload cannot follow, because only the host's hooks know a packet's mark. Pure. */
import type { ListedRule } from "../../../kernel/routes/network-objects.ts";

/** Tailscale's mark for its own packets, with which they skip its table. */
const TAILSCALE_MARK = 0x80000;

/**
 * The priorities of other programs' rules by which a marked packet may take another Ethernet link than an unmarked one.
 * The rules of Tailscale and wg-quick only keep marked packets out of their VPN. Replies into a VPN take the rules anyway.
 */
export function markRulesOf(rules: readonly ListedRule[]): readonly number[] {
  const priorities = rules.filter(dependsOnMark).map(({ priority }) => priority);
  return [...new Set(priorities)].sort((a, b) => a - b);
}

function dependsOnMark({ mark, mask, table, priority, isInverted }: ListedRule): boolean {
  if (mark === 0 && mask === 0) return false;
  // wg-quick writes `not fwmark N lookup N`.
  if (isInverted) return Number(table) !== mark;
  return mark !== TAILSCALE_MARK || !isOfTailscale(priority);
}

/** Its rules by mark have the priorities 5210, 5230 and 5250. */
function isOfTailscale(priority: number): boolean {
  return priority >= 5_200 && priority < 5_270;
}
