/** Finds the ports that HAProxy can bind. It does not start at all if one of them is taken. */

import { once } from "node:events";
import { createServer } from "node:net";
import { hasIPv6 } from "../../kernel/routes/links.ts";
import type { ProxyPorts } from "./proxy.ts";

/** `own` are the ports of the running HAProxy. A port that a program has at any address stays with that program. */
export async function freePorts(wanted: ProxyPorts, own: ProxyPorts): Promise<ProxyPorts> {
  const ports: { http?: number; https?: number } = {};
  for (const scheme of ["http", "https"] as const) {
    const port = wanted[scheme];
    if (port === undefined) continue;
    if (own[scheme] === port || (await isFree(port))) ports[scheme] = port;
  }
  return ports;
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
