/** Reads the facts for the checks of this host. */

import { statSync } from "node:fs";
import { runTool } from "../../../kernel/system/run.ts";
import { readSysctl } from "../../../kernel/system/sysctl.ts";
import type { Forwarding } from "../../datapath/index.ts";
import { hasSCTP } from "../../keeper/ports/sctp-port.ts";
import { PROXY_DIRECTORY, processNumbers } from "../../proxy/process-files.ts";
import { readHostRoutes } from "./host-routes.ts";

export interface ConntrackUsage {
  readonly count: number;
  readonly max: number;
}

export interface FirewallStates {
  /** The output of `firewall-cmd --list-all`. Absent unless firewalld runs. */
  readonly firewalld?: string | undefined;
  /** The output of `ufw status verbose`. Absent unless ufw is installed. */
  readonly ufw?: string | undefined;
}

export interface HostProbes {
  connections(): ConntrackUsage | undefined;
  forwarding(): Forwarding;
  /** Loads the kernel's module. */
  hasSCTP(): boolean;
  runsProxy(): boolean;
  /** The networks to which the host has a route. */
  routes(): readonly string[];
  /** Starts two Python programs. */
  firewalls(): Promise<FirewallStates>;
  /** When a firewall last wrote its settings, in milliseconds since 1970. */
  firewallsChangedAt(): number;
}

const FIREWALL_FILES = [
  "/etc/ufw/ufw.conf",
  "/etc/ufw/user.rules",
  "/etc/default/ufw",
  "/etc/firewalld/zones",
  "/run/firewalld",
];

export const hostProbes: Omit<HostProbes, "forwarding"> = {
  connections() {
    const [count = 0, max = 0] = ["count", "max"].map((name) =>
      Number(readSysctl(`net/netfilter/nf_conntrack_${name}`)),
    );
    return max > 0 ? { count, max } : undefined;
  },
  hasSCTP,
  routes: readHostRoutes,
  runsProxy: () => processNumbers(PROXY_DIRECTORY).length > 0,
  firewalls: async () => ({
    firewalld: await outputOf("firewall-cmd", "--list-all"),
    ufw: await outputOf("ufw", "status", "verbose"),
  }),
  firewallsChangedAt: () =>
    Math.max(
      ...FIREWALL_FILES.map((path) => statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? 0),
    ),
};

/** Undefined if the tool is missing, or its firewall does not run. */
async function outputOf(tool: string, ...args: readonly string[]): Promise<string | undefined> {
  const result = await runTool(tool, args).catch(() => undefined);
  return result?.status === 0 ? result.stdout : undefined;
}
