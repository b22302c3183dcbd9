/**
 * Puts Weft's links into firewalld's zone `trusted`. firewalld rejects forwarded packets of links without a zone, and
 * an accept rule in Weft's table does not override that. The zone is changed in the running and in the permanent
 * configuration, so that a reload leaves no gap.
 */

import { readFile } from "node:fs/promises";
import { SystemError } from "../../../base/errors.ts";
import { commandLine } from "../../../base/text/shell-command.ts";
import type { Nft } from "../../../kernel/nft/nft.ts";
import type { RunTool } from "../../../kernel/system/run.ts";
import { LINK, TASK_LINK_PREFIX } from "../../../shared/mesh/kernel-names.ts";
import { BRIDGE_PREFIX } from "../../../shared/mesh/overlay-links.ts";

/** Weft's links in the spelling of firewalld and of nftables. */
const LINKS: readonly { readonly name: string; readonly match: string }[] = [
  { name: LINK, match: LINK },
  { name: `${TASK_LINK_PREFIX}+`, match: `${TASK_LINK_PREFIX}*` },
  { name: `${BRIDGE_PREFIX}+`, match: `${BRIDGE_PREFIX}*` },
];
const ZONE = "trusted";
const CHANGED_ZONE = "/etc/firewalld/zones/trusted.xml";
const DEFAULT_ZONE = "/usr/lib/firewalld/zones/trusted.xml";

/** Weft's links without a zone. Undefined if firewalld does not run. */
export type Firewalld = { readonly untrusted: readonly string[] } | undefined;

/**
 * A link stays in a zone that the user has chosen. In all versions of firewalld, some rule names each link that is in a
 * zone. The names of the chains differ.
 */
export async function readFirewalld(nft: Nft): Promise<Firewalld> {
  const listing = await nft.list("table inet firewalld");
  if (listing === undefined) return undefined;
  const text = JSON.stringify(listing);
  const untrusted = LINKS.filter(({ match }) => !text.includes(`"${match}"`));
  return { untrusted: untrusted.map(({ name }) => name) };
}

/**
 * Adds the links to the zone. firewalld accepts links that are already there. The running configuration comes last,
 * because only that is checked: a failure is repeated.
 */
export async function trustLinks(run: RunTool, links: readonly string[]): Promise<void> {
  if (links.length === 0) return;
  const words = links.map((link) => `--add-interface=${link}`);
  await firewallCmd(run, ["--permanent", `--zone=${ZONE}`, ...words]);
  await firewallCmd(run, [`--zone=${ZONE}`, ...words]);
}

/** Removes the links from the zone, and the zone's file if it equals the default. */
export async function untrustLinks(run: RunTool): Promise<void> {
  for (const scope of [[], ["--permanent"]]) {
    const zone = [...scope, `--zone=${ZONE}`];
    const listed = (await firewallCmd(run, [...zone, "--list-interfaces"])).trim().split(/\s+/);
    const links = LINKS.filter(({ name }) => listed.includes(name));
    if (links.length === 0) continue;
    await firewallCmd(run, [...zone, ...links.map(({ name }) => `--remove-interface=${name}`)]);
  }
  if (await isDefault()) await firewallCmd(run, ["--permanent", `--load-zone-defaults=${ZONE}`]);
}

async function isDefault(): Promise<boolean> {
  const [changed, original] = await Promise.all(
    [CHANGED_ZONE, DEFAULT_ZONE].map((path) => readFile(path, "utf8").catch(() => undefined)),
  );
  return changed !== undefined && original !== undefined && sameXML(changed, original);
}

function sameXML(a: string, b: string): boolean {
  const [one, other] = [a, b].map((text) => text.replace(/>\s+</g, "><").trim());
  return one === other;
}

/** Returns the tool's output. */
async function firewallCmd(run: RunTool, args: readonly string[]): Promise<string> {
  const { status, stdout, stderr } = await run("firewall-cmd", args);
  if (status === 0) return stdout;
  const output = `${stdout}${stderr}`.trim();
  throw new SystemError(`${commandLine("firewall-cmd", ...args)} failed: ${output}`);
}
