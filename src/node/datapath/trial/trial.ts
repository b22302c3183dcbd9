/** Tests whether a host can run the mesh: plans the first changes of a small cluster as the daemon does, and executes them. */
import { SystemError } from "../../../base/errors.ts";
import { commit } from "../../../kernel/nft/commit.ts";
import { decodeTable } from "../../../kernel/nft/decode.ts";
import type { Nft } from "../../../kernel/nft/nft.ts";
import { planTransaction } from "../../../kernel/nft/nft-plan.ts";
import { spawnedNft } from "../../../kernel/nft/open-nft.ts";
import type { Ruleset, Table } from "../../../kernel/nft/ruleset.ts";
import { renderTransaction } from "../../../kernel/nft/transaction.ts";
import type { SettingBatch } from "../../../kernel/routes/batch.ts";
import { execute } from "../../../kernel/routes/execute.ts";
import type { RunTool } from "../../../kernel/system/run.ts";
import { SYSCTL_ROOT } from "../../../kernel/system/sysctl.ts";
import { desired } from "../desired/desired.ts";
import { EMPTY_NETWORK } from "../desired/network-state.ts";
import { RefusedRules } from "../desired/rules/refused-rules.ts";
import { desiredLinks } from "../overlay/desired-links.ts";
import { hostRules } from "../overlay/host-rules.ts";
import { overlayBatches } from "../overlay/overlay-command.ts";
import { planLinks } from "../overlay/overlay-plan.ts";
import { EMPTY_OVERLAYS } from "../overlay/overlay-state.ts";
import { sandboxRules } from "../overlay/sandbox-rules.ts";
import { batches } from "../plan/network-command.ts";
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
const GIVEN_LINKS = ["link set lo up", `link add ${TRIAL_LINK} type veth peer name task`];

/**
 * `run` must run its tools in an empty network namespace. Returns the rules that the daemon would leave out. Throws what
 * would stop the daemon.
 */
export async function tryMesh(run: RunTool, hasIPv6: boolean): Promise<RefusedRules> {
  const { network, ruleset } = desired(TRIAL_VIEW, { ...TRIAL_FACTS, ipv6: hasIPv6 });
  const overlays = desiredLinks(TRIAL_OVERLAY_HOST, TRIAL_NETWORKS);
  const links = [
    { tool: "ip", lines: GIVEN_LINKS } as const,
    ...batches(planNetwork(EMPTY_NETWORK, network).additions),
    ...overlayBatches(planLinks(EMPTY_OVERLAYS, overlays).additions),
  ];
  await execute(run, links, (setting) => writeSetting(run, setting));
  const nft = spawnedNft(run);
  const refused = await applyWhatIsAccepted(nft, ruleset);
  for (const rules of [
    hostRules(TRIAL_OVERLAY_HOST, TRIAL_NETWORKS),
    sandboxRules(TRIAL_VIRTUAL_IPS, new Map()),
  ])
    await apply(nft, rules);
  return refused;
}

/** This process would write the setting of its own namespace. */
async function writeSetting(run: RunTool, { path, value }: SettingBatch): Promise<void> {
  const { status, stderr } = await run("tee", [`${SYSCTL_ROOT}/${path}`], value);
  if (status !== 0) throw new SystemError(`cannot change a setting: ${stderr.trim()}`);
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
