/**
 * Notices an HAProxy that runs but accepts no connections. HAProxy stops polling a listener when the kernel lacks memory.
 * If the kernel then refuses to poll it again, HAProxy ignores the error and reports the listener as open.
 */
import { tcpListeners } from "../../kernel/sockets/tcp-listeners.ts";
import type { ProxyPorts } from "./proxy.ts";
import type { RuntimeAPI } from "./runtime-api.ts";
import { readFrontends, readInfo } from "./runtime-queries.ts";

export class AcceptWatch {
  /** The number of accepted connections, for each frontend at which clients waited in the last look. */
  #accepted: ReadonlyMap<string, string> = new Map();

  /** Whether clients have waited at a port in this look and the last one, and none was accepted in between. */
  async isStalled(api: RuntimeAPI, ports: ProxyPorts): Promise<boolean> {
    const before = this.#accepted;
    this.#accepted = await acceptedWhereClientsWait(api, ports);
    return [...this.#accepted].some(([frontend, count]) => before.get(frontend) === count);
  }
}

async function acceptedWhereClientsWait(
  api: RuntimeAPI,
  ports: ProxyPorts,
): Promise<ReadonlyMap<string, string>> {
  const queued = tcpListeners().flatMap(({ port, waiting }) => (waiting > 0 ? port : []));
  const names = Object.entries(ports).flatMap(([name, port]) =>
    queued.includes(port) ? name : [],
  );
  if (names.length === 0) return new Map();
  // A process at its limit of connections lets clients wait on purpose.
  const info = await readInfo(api);
  if (Number(info.get("CurrConns")) >= Number(info.get("Maxconn"))) return new Map();
  const rows = (await readFrontends(api)).filter((row) => names.includes(row("pxname")));
  return new Map(rows.map((row) => [row("pxname"), row("conn_tot")]));
}
