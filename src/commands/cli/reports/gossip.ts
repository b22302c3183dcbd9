/** `weft gossip` */
import type { GossipAnswer } from "../../../daemon/api/weft/mesh/gossip.ts";
import { describeGossip } from "./gossip-table.ts";
import { keyReportCommand } from "./key-report.ts";

export const gossipCommand = keyReportCommand<GossipAnswer>({
  summary: "Show which nodes are alive, as this node sees it, or replace the gossip key",
  description: [
    "Shows this node's view of the other nodes: their state, how many of their endpoint updates are missing here, and when each last answered. Works on every member, also without a manager.",
    "'weft gossip rotate-key', on a manager, makes a new encryption key. Nodes encrypt with it a minute later, and still decrypt with the two keys before it. Weft also does this every 12 hours.",
  ],
  examples: [
    "weft gossip",
    "weft gossip rotate-key",
    "weft gossip --format json | jq '.Members[] | select(.State != \"alive\")'",
  ],
  path: "/weft/gossip",
  rotate: "rotate-key",
  rotated: "All nodes receive the new key and encrypt with it in a minute.",
  describe: describeGossip,
});
