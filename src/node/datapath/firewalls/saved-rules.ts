/**
 * The iptables rules of versions up to 0.2.0, which accept packets before the user's rules. A firewall that has saved them
 * restores them at each boot, so no upgrade ends them.
 */
import { type FilterTable, USER_CHAIN } from "./filter-table.ts";

const MESH = ["-o wv+", "-o weft0", "-i wv+", "-i weft0"];
const ACCEPTS = MESH.map((links) => `${links} -j ACCEPT`);
const RETURN = /^-i (weft0|wv\+) -o \S+ -j RETURN$/;
const IN_FORWARD: ReadonlySet<string> = new Set([
  ...ACCEPTS,
  "-i wb+ -o wb+ -j ACCEPT",
  ...[...MESH, "-i wb+ -o wb+"].map((links) => `${links} -j ${USER_CHAIN}`),
]);

export function isSavedInForward(rule: string): boolean {
  return IN_FORWARD.has(rule);
}

/** Lines for `iptables-restore`. */
export function savedRuleDeletions({ chains }: FilterTable): readonly string[] {
  const deletions = (chain: string, isSaved: (rule: string) => boolean) =>
    (chains.get(chain)?.rules ?? []).filter(isSaved).map((rule) => `-D ${chain} ${rule}`);
  return [
    ...deletions(USER_CHAIN, (rule) => ACCEPTS.includes(rule) || RETURN.test(rule)),
    ...deletions("FORWARD", isSavedInForward),
  ];
}
