/** Tests whether a host can run the mesh: plans the first changes of a small cluster as the daemon does, and executes them. */

import { SystemError } from "../../../base/errors.ts";
import { openConntrack } from "../../../kernel/conntrack/conntrack-socket.ts";
import { commit } from "../../../kernel/nft/commit.ts";
import { decodeTable } from "../../../kernel/nft/decode.ts";
import type { Nft } from "../../../kernel/nft/nft.ts";
import { planTransaction } from "../../../kernel/nft/nft-plan.ts";
import { nftIn } from "../../../kernel/nft/open-nft.ts";
import type { Ruleset, Table } from "../../../kernel/nft/ruleset.ts";
import { renderTransaction } from "../../../kernel/nft/transaction.ts";
import { changeNetwork } from "../../../kernel/routes/change-network.ts";
import type { NetworkChange } from "../../../kernel/routes/network-change.ts";
import { desired } from "../desired/desired.ts";
import { EMPTY_NETWORK } from "../desired/network-state.ts";
import { RefusedRules } from "../desired/rules/refused-rules.ts";
import { desiredLinks } from "../overlay/desired-links.ts";
import { hostRules } from "../overlay/host-rules.ts";
import { overlayChanges } from "../overlay/overlay-command.ts";
import { planLinks } from "../overlay/overlay-plan.ts";
import { EMPTY_OVERLAYS } from "../overlay/overlay-state.ts";
import { sandboxRules } from "../overlay/sandbox-rules.ts";
import { changesOf } from "../plan/network-command.ts";
import { planNetwork } from "../plan/network-plan.ts";
import {
  TRIAL_FACTS,
  TRIAL_LINK,
  TRIAL_NETWORKS,
  TRIAL_OVERLAY_HOST,
  TRIAL_VIEW,
  TRIAL_VIRTUAL_IPS,
} from "./trial-mesh.ts";

/** The links that the keeper and the system make on a real host. */
const GIVEN_LINKS: readonly NetworkChange[] = [
  { kind: "link.set", name: "lo", up: true },
  { kind: "link.add", name: TRIAL_LINK, type: { kind: "veth", peer: { name: "task" } } },
];

/**
 * `namespace`: the file of an empty network namespace. Returns the rules that the daemon would leave out. Throws what would
 * stop the daemon.
 */
export async function tryMesh(
  namespace: string,
  hasIPv6: boolean,
  nft = nftIn(namespace),
): Promise<RefusedRules> {
  await (await openConntrack(namespace)).close();
  const { network, ruleset } = desired(TRIAL_VIEW, { ...TRIAL_FACTS, ipv6: hasIPv6 });
  const overlays = desiredLinks(TRIAL_OVERLAY_HOST, TRIAL_NETWORKS);
  const changes = [
    ...GIVEN_LINKS,
    ...planNetwork(EMPTY_NETWORK, network).additions.flatMap(changesOf),
    ...planLinks(EMPTY_OVERLAYS, overlays).additions.flatMap(overlayChanges),
  ];
  await changeNetwork(changes, namespace);
  const refused = await applyWhatIsAccepted(nft, ruleset);
  for (const rules of [
    hostRules(TRIAL_OVERLAY_HOST, TRIAL_NETWORKS),
    sandboxRules(TRIAL_VIRTUAL_IPS, new Map()),
  ])
    await apply(nft, rules);
  return refused;
}

async function applyWhatIsAccepted(nft: Nft, ruleset: Ruleset): Promise<RefusedRules> {
  const refused = new RefusedRules();
  for (;;) {
    try {
      await apply(nft, refused.without(ruleset));
      return refused;
    } catch (error) {
      if (!refused.note(error)) throw error;
    }
  }
}

/** Reads the rules back too, because some versions of nftables change values or cannot list them. */
async function apply(nft: Nft, ruleset: Ruleset): Promise<void> {
  const missing = async () => planTransaction(await readTables(nft, ruleset.keys()), ruleset);
  await commit(nft, await missing());
  const [difference] = await missing();
  if (difference === undefined) return;
  const command = renderTransaction([difference]).trim();
  throw new SystemError(
    `nftables lists other rules than it got, so Weft would repeat "${command}"`,
  );
}

async function readTables(nft: Nft, names: Iterable<string>): Promise<Ruleset> {
  const tables = new Map<string, Table>();
  for (const name of names) {
    const listing = await nft.list(`table ${name}`);
    if (listing !== undefined) tables.set(name, decodeTable(listing));
  }
  return tables;
}
