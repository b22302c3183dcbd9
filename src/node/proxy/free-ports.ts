/** Finds the ports that HAProxy can bind. It does not start at all if one of them is taken. */

import { once } from "node:events";
import { createServer } from "node:net";
import { hasIPv6 } from "../../kernel/routes/links.ts";
import type { ProxyPorts, ProxyProblem } from "./proxy.ts";

export interface PortChoice {
  readonly ports: ProxyPorts;
  /** The reason for each wanted port that is left out. */
  readonly problems: readonly ProxyProblem[];
}

export interface PortFacts {
  /** The ports of the running HAProxy. */
  readonly own: ProxyPorts;
  /** Whether a boot has lost the keys of some hosts. */
  readonly lacksKeys: boolean;
}

/** The ports to listen on. A port that a program has at any address stays with that program. */
export async function choosePorts(
  wanted: ProxyPorts,
  { own, lacksKeys }: PortFacts,
): Promise<PortChoice> {
  const ports: { http?: number; https?: number } = {};
  const problems: ProxyProblem[] = [];
  for (const scheme of ["http", "https"] as const) {
    const port = wanted[scheme];
    if (port === undefined) continue;
    // A client tries its next address after a refused connection, but not after a false certificate.
    if (scheme === "https" && lacksKeys) problems.push({ kind: "no-keys", port });
    else if (own[scheme] === port || (await isFree(port))) ports[scheme] = port;
    else problems.push({ kind: "port-conflict", port });
  }
  return { ports, problems };
}

async function isFree(port: number): Promise<boolean> {
  // A socket at "::" has the port in both families.
  const server = createServer((client) => client.destroy()).listen(
    port,
    hasIPv6() ? "::" : "0.0.0.0",
  );
  try {
    await once(server, "listening");
    return true;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "EADDRINUSE") return false;
    throw error;
  } finally {
    server.close();
  }
}
