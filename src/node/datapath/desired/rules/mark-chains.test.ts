/** The mark of every node number. test/netns/slow/datapath-marks.test.ts sends packets through some of them. */
import assert from "node:assert/strict";
import { it } from "node:test";
import { TABLE } from "../../../../shared/mesh/kernel-names.ts";
import { NODE_INDEX_MAX } from "../../../../shared/mesh/mesh.ts";
import { makeFacts, makeView } from "../../testing/datapath-views.ts";
import { desired } from "../desired.ts";
import { replyRule } from "../reply-routes.ts";
import { markLayout } from "./mark.ts";

const VIEW = makeView();
const CHAINS = desired(VIEW, makeFacts(VIEW)).ruleset.get(TABLE)?.chains;
const NODE_NUMBERS = Array.from({ length: NODE_INDEX_MAX }, (_, at) => at + 1);
/** The default marks and masks that other programs' firewall rules look for. */
const OTHERS = [
  ["Tailscale's masquerading", 0x4_0000, 0xff_0000],
  ["Tailscale's bypass", 0x8_0000, 0xff_0000],
  ["wg-quick", 51_820, 0xffff_ffff],
  ["kube-proxy's masquerading", 0x4000, 0x4000],
  ["kube-proxy's drop", 0x8000, 0x8000],
  ["Calico's accept", 0x1_0000, 0x1_0000],
] as const;
const RULE =
  /^(?:iifname "[^"]+" )?(?:oifname "[^"]+" )?(?:ct original zone & (\d+) == (\d+) )?(?:meta mark set meta mark(?: & (\w+))?(?: \| (\w+))? ?)?(accept|return)?$/;

it("each node's replies get the mark of its routing rule", () => {
  const mark = effectOf(rulesOf("mark_reply"));
  for (const node of NODE_NUMBERS)
    assert.equal(mark(0, node), replyRule(node, VIEW.subnet, markLayout(), 1).mark, `node ${node}`);
});

it("no node's mark matches another program's rule after routing, in a request or in a reply", () => {
  const mark = effectOf(rulesOf("mark_reply"));
  const passing = rulesOf("unmark").filter((rule) => rule.endsWith("accept"));
  assert.equal(passing.length, 2);
  for (const unmark of passing.map((rule) => effectOf([rule]))) {
    for (const node of NODE_NUMBERS) {
      const left = unmark(mark(0, node), node);
      const matching = OTHERS.filter(([, value, mask]) => (left & mask) === value);
      assert.deepEqual({ node, left, matching }, { node, left: 0, matching: [] });
    }
  }
});

it("a request for the host itself loses the mark that either reverse-path filter needs", () => {
  for (const filtersPaths of [false, true]) {
    const facts = { ...makeFacts(VIEW), filtersPaths, filtersPaths6: !filtersPaths };
    const chain = desired(VIEW, facts).ruleset.get(TABLE)?.chains.get("unmark_input");
    assert.match(chain?.rules[0]?.text ?? "", /goto unmark$/, filtersPaths ? "IPv4" : "IPv6");
  }
});

function rulesOf(chain: string): string[] {
  return CHAINS?.get(chain)?.rules.map(({ text }) => text) ?? [];
}

/** Computes a packet's mark after these rules. The packet is taken to have the links that they name. */
function effectOf(rules: readonly string[]): (mark: number, zone: number) => number {
  const steps = rules.map((rule) => RULE.exec(rule) ?? assert.fail(`unknown rule: ${rule}`));
  return (first, zone) => {
    let mark = first;
    for (const [, mask = 0, value = 0, kept = -1, added = 0, verdict] of steps) {
      if ((zone & Number(mask)) !== Number(value)) continue;
      mark = ((mark & Number(kept)) | Number(added)) >>> 0;
      if (verdict !== undefined) break;
    }
    return mark;
  };
}
