/** Judges how full the kernel's shared tables are. Pure. */
import { command } from "../../base/text/shell-command.ts";
import { type Finding, ok, warn } from "./finding.ts";
import type { LimitFacts } from "./probe-limits.ts";

/** An update may run each task twice for a while, so a fuller table has no room for one. */
const SHARE_MAX = 0.5;
const GROWTH = 8;

const neighbours = (family: string) => ({
  harm: "containers lose packets",
  settings: (max: number) => [
    `net.${family}.neigh.default.gc_thresh2=${max / 2}`,
    `net.${family}.neigh.default.gc_thresh3=${max}`,
  ],
});
const TABLES = {
  "IPv4 neighbours": neighbours("ipv4"),
  "IPv6 neighbours": neighbours("ipv6"),
  "inotify instances": {
    harm: "programs of root and of containers cannot watch files",
    settings: (max: number) => [`fs.inotify.max_user_instances=${max}`],
  },
};

export function limitFindings(limits: readonly LimitFacts[]): Finding[] {
  const findings = limits
    .filter(({ used, max }) => used > max * SHARE_MAX)
    .map(({ table, used, max }) =>
      warn(
        "limits",
        `${used} of ${max} ${table} are in use: at the limit, ${TABLES[table].harm}`,
        `run ${command("sysctl", "-w", ...TABLES[table].settings(max * GROWTH))}, and set the same in /etc/sysctl.d. For a container, do that on its host`,
      ),
    );
  if (findings.length > 0 || limits.length === 0) return findings;
  return [ok("limits", "the kernel has room for more neighbours and inotify instances")];
}
