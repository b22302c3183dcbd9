/**
 * Weft's rules in the firewall of the Docker Engine. An Engine sets the FORWARD policy to DROP, and an accept rule in
 * another table does not override that. So packets of Weft's links are accepted in DOCKER-USER, the chain for users'
 * rules.
 *
 * - Rules are written with `iptables`, because the Engine may use either backend. nftables chains are read with nft,
 *   which needs no process.
 * - The Engine's jump to DOCKER-USER is missing for moments, and for good after `iptables -F FORWARD`. Weft's links
 *   have jumps of their own.
 * - Many Engines have no IPv6 chains. If another program such as ufw drops IPv6 packets, the accept rules are in
 *   FORWARD.
 * - IPv6 clients that the keeper relays pass INPUT. If it drops, marked packets are accepted there.
 */
import { readFileSync } from "node:fs";
import { SystemError } from "../../base/errors.ts";
import { LastReading } from "../nft/generation.ts";
import type { Nft } from "../nft/nft.ts";
import type { RunTool, ToolResult } from "../run.ts";
import { decodeChain, decodeChains, type FilterChain, withMark } from "./engine-chain.ts";
import {
  ACCEPT_RULES,
  inChain,
  isReturnRule,
  repairsOf,
  returnRules,
  TARGET,
  USER_CHAIN,
  WAY_RULES,
} from "./engine-rules.ts";

const FORWARD = "FORWARD";
const INPUT = "INPUT";

const ACCEPTS = inChain(USER_CHAIN, ACCEPT_RULES);
const WAYS = inChain(FORWARD, WAY_RULES);
/** For hosts without a chain of the Engine's. */
const FORWARD_ACCEPTS = inChain(FORWARD, ACCEPT_RULES);
const OURS: ReadonlySet<string> = new Set([...ACCEPTS, ...WAYS, ...FORWARD_ACCEPTS]);

/** An Engine has chains for both address families, or only for IPv4. */
export const FIREWALL_TOOLS = ["iptables", "ip6tables"] as const;
export type FirewallTool = (typeof FIREWALL_TOOLS)[number];

/** These files list the tables of the legacy tools. */
export const LEGACY_TABLES: Readonly<Record<FirewallTool, string>> = {
  iptables: "/proc/net/ip_tables_names",
  ip6tables: "/proc/net/ip6_tables_names",
};

export type EngineFirewall =
  | {
      readonly kind: "chain";
      readonly tool: string;
      /** The present rules, each after its chain's name. */
      readonly rules: readonly string[];
      /** The rules that the mesh needs, in the same format. */
      readonly needed: readonly string[];
    }
  /** There is no DOCKER-USER chain, and the host's own policy drops forwarded packets. */
  | { readonly kind: "drops" }
  | { readonly kind: "none" };

/** nftables' names of the address families. */
const FAMILIES: Readonly<Record<FirewallTool, string>> = { iptables: "ip", ip6tables: "ip6" };
const lastChains: Readonly<Record<FirewallTool, LastReading<ReadonlyMap<string, FilterChain>>>> = {
  iptables: new LastReading(),
  ip6tables: new LastReading(),
};
const lastChain6 = {
  [FORWARD]: new LastReading<FilterChain>(),
  [INPUT]: new LastReading<FilterChain>(),
};

/** The Engine's firewall on this host, with the rules that the mesh needs. */
export async function readEngineFirewall(
  { nft, run }: { readonly nft: Nft; readonly run: RunTool },
  tool: FirewallTool = "iptables",
): Promise<EngineFirewall> {
  const chains = await lastChains[tool].of(nft, async () =>
    decodeChains(await nft.list(`table ${FAMILIES[tool]} filter`)),
  );
  const users = chains.get(USER_CHAIN);
  const forward = chains.get(FORWARD);
  if (users !== undefined) {
    const rules = [...inChain(USER_CHAIN, users.rules), ...inChain(FORWARD, forward?.rules ?? [])];
    const bridges = [...chains].flatMap(([name, { outputs }]) =>
      isEngineChain(name) ? outputs : [],
    );
    return engineChain(`${tool}-nft`, rules, forward?.policy === "drop", bridges);
  }
  const isLegacy = await isLegacyUsed(tool);
  const legacy = isLegacy ? await readLegacy(run, tool) : NOTHING;
  if (legacy.kind !== "none") return legacy;
  if (tool === "ip6tables") return await readForward6({ nft, run });
  return forward?.policy === "drop" ? { kind: "drops" } : NOTHING;
}

/** Each Engine since 20.10 has such chains with rules for every bridge. Their names depend on the version. */
function isEngineChain(name: string): boolean {
  return name.startsWith("DOCKER-") && name !== USER_CHAIN;
}

/**
 * Whether the Engine's own rules are gone, as after `nft flush ruleset`. The Engine makes DOCKER-USER again with the
 * next container, and the other chains only at its start.
 */
export async function lacksEngineRules(nft: Nft): Promise<boolean> {
  const users = await nft.list(`chain ip filter ${USER_CHAIN}`);
  return users !== undefined && (await nft.list("chain ip nat DOCKER")) === undefined;
}

interface HostTools {
  readonly nft: Nft;
  readonly run: RunTool;
}

/** The FORWARD chain of IPv6. None if it neither drops packets nor has Weft's rules. */
export function readForward6(host: HostTools): Promise<EngineFirewall> {
  return readChain6(host, FORWARD, FORWARD_ACCEPTS, OURS);
}

/** The same for INPUT. `flag`: the mark of packets that are accepted. */
export async function readInput6(host: HostTools, flag: number): Promise<EngineFirewall> {
  const accepts = inChain(INPUT, [`${withMark(flag)} ${TARGET}`]);
  const own = new Set(accepts);
  const found = await readChain6(host, INPUT, accepts, own);
  if (found.kind !== "chain") return found;
  return { ...found, rules: found.rules.filter((rule) => own.has(rule)) };
}

async function readChain6(
  { nft, run }: HostTools,
  chain: keyof typeof lastChain6,
  accepts: readonly string[],
  own: ReadonlySet<string>,
): Promise<EngineFirewall> {
  const family = "ip6tables";
  const found = (tool: string, rules: readonly string[], isDropping: boolean): EngineFirewall =>
    isDropping || rules.some((rule) => own.has(rule))
      ? { kind: "chain", tool, rules, needed: isDropping ? accepts : [] }
      : NOTHING;
  const { policy, rules } = await lastChain6[chain].of(nft, async () =>
    decodeChain(await nft.list(`chain ${FAMILIES[family]} filter ${chain}`)),
  );
  const present = found(`${family}-nft`, inChain(chain, rules), policy === "drop");
  if (present.kind !== "none" || !(await isLegacyUsed(family))) return present;
  const tool = `${family}-legacy`;
  const { stdout = "" } = (await tryRun(run, tool, ["-w", "-S", chain])) ?? {};
  return found(tool, rulesOf(stdout), stdout.startsWith(`-P ${chain} DROP`));
}

function engineChain(
  tool: string,
  rules: readonly string[],
  isDropping: boolean,
  bridges: readonly string[],
): EngineFirewall {
  const returns = inChain(USER_CHAIN, returnRules(new Set(bridges)));
  const needed = [...ACCEPTS, ...returns, ...(isDropping ? WAYS : [])];
  return { kind: "chain", tool, rules, needed };
}

const NOTHING: EngineFirewall = { kind: "none" };

async function readLegacy(run: RunTool, family: FirewallTool): Promise<EngineFirewall> {
  const tool = `${family}-legacy`;
  const { stdout = "" } = (await tryRun(run, tool, ["-w", "-S"])) ?? {};
  const lines = stdout.split("\n");
  const isDropping = lines.includes(`-P ${FORWARD} DROP`);
  if (lines.includes(`-N ${USER_CHAIN}`)) {
    return engineChain(tool, rulesOf(stdout), isDropping, lines.flatMap(bridgeOf));
  }
  return isDropping && family === "iptables" ? { kind: "drops" } : NOTHING;
}

/**
 * Sets the firewall in place of an Engine that does not start, before forwarding is turned on. Only packets that
 * DOCKER-USER accepts are forwarded. An Engine that starts later finds the state that it would have made.
 */
export async function closeForEngine(run: RunTool): Promise<void> {
  const { status, stderr } = await run("iptables", ["-w", "-P", FORWARD, "DROP"]);
  if (status !== 0) throw new SystemError(`cannot close the host's firewall: ${stderr.trim()}`);
  // Fails if the chain exists.
  await run("iptables", ["-w", "-N", USER_CHAIN]);
}

/**
 * Reverts the policy of `closeForEngine`. An Engine with nftables has no iptables rules that accept its containers'
 * packets.
 */
export async function reopenForEngine(run: RunTool): Promise<void> {
  const { status, stderr } = await run("iptables", ["-w", "-P", FORWARD, "ACCEPT"]);
  if (status !== 0) throw new SystemError(`cannot open the host's firewall: ${stderr.trim()}`);
}

/** Missing rules, each after its chain's name. */
export function missingRules(firewall: EngineFirewall): readonly string[] {
  if (firewall.kind !== "chain") return [];
  return firewall.needed.filter((rule) => !firewall.rules.includes(rule));
}

/** Adds missing rules at the head of their chains, before Docker's final RETURN. */
export async function repairRules(run: RunTool, firewall: EngineFirewall): Promise<void> {
  if (firewall.kind !== "chain") return;
  await restore(run, firewall, repairsOf(firewall.rules, firewall.needed));
}

/** Removes Weft's rules, including duplicates. */
export async function removeAccepts(run: RunTool, firewall: EngineFirewall): Promise<void> {
  if (firewall.kind !== "chain") return;
  // For INPUT, only Weft's rules are read.
  const ours = firewall.rules.filter(
    (rule) => OURS.has(rule) || isReturnRule(rule) || rule.startsWith(`${INPUT} `),
  );
  await restore(
    run,
    firewall,
    ours.map((rule) => `-D ${rule}`),
  );
}

async function restore(run: RunTool, firewall: EngineFirewall, lines: readonly string[]) {
  if (firewall.kind !== "chain" || lines.length === 0) return;
  const input = ["*filter", ...lines, "COMMIT", ""].join("\n");
  const { status, stderr } = await run(`${firewall.tool}-restore`, ["-w", "--noflush"], input);
  if (status !== 0) throw new SystemError(`cannot change the Engine's firewall: ${stderr.trim()}`);
}

function rulesOf(listing: string): readonly string[] {
  const head = "-A ";
  const lines = listing.split("\n").filter((line) => line.startsWith(head));
  return lines.map((line) => line.slice(head.length));
}

/** The Engine's bridge in a line of `iptables -S`, if any. */
function bridgeOf(line: string): readonly string[] {
  const [, chain = "", bridge] = /^-A (\S+) (?:.* )?(?<!! )-o (\S+)/.exec(line) ?? [];
  return bridge !== undefined && isEngineChain(chain) ? [bridge] : [];
}

/** The legacy tool creates the table that it lists. So it runs only if the table exists. */
async function isLegacyUsed(family: FirewallTool): Promise<boolean> {
  const tables = readTables(LEGACY_TABLES[family]);
  return tables.split("\n").includes("filter");
}

async function tryRun(
  run: RunTool,
  tool: string,
  args: readonly string[],
): Promise<ToolResult | undefined> {
  try {
    return await run(tool, args);
  } catch (error) {
    // Without the tool, no Engine uses this backend.
    if (error instanceof SystemError) return undefined;
    throw error;
  }
}

/**
 * Synchronous, because /proc/net depends on the main thread's network namespace, which may be a container's for a
 * moment.
 */
function readTables(path: string): string {
  try {
    return readFileSync(path, "utf8");
  } catch {
    return "";
  }
}
