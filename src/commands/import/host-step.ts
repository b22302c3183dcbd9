/** `weft import host`: moves this host from the old Swarm to Weft's cluster. */
import { withPort } from "../../base/net/host-port.ts";
import { moveHost } from "./move-host.ts";
import { type StepContext, weftClient } from "./step-context.ts";

export interface HostStepOptions {
  readonly host: string;
  readonly "docker-host": string;
  readonly token: string;
  readonly last: boolean;
  readonly backupFile: string;
  /** Throws when this host or `address:port` is not ready. */
  readonly check: (manager: string) => Promise<void>;
}

export async function hostStep(
  address: string,
  options: HostStepOptions,
  { clock, signal, print }: StepContext,
): Promise<number> {
  const engine = weftClient(options["docker-host"]);
  const weft = weftClient(options.host);
  const manager = managerAddress(address);
  try {
    await moveHost({
      engine,
      weft,
      clock,
      signal,
      token: options.token,
      isLast: options.last,
      manager,
      check: () => options.check(manager),
      backupFile: options.backupFile,
      onProgress: print,
    });
    return 0;
  } finally {
    for (const client of [engine, weft]) client.close();
  }
}

/** Adds the default port if the address has none. "fd00::1" has none. */
export function managerAddress(text: string): string {
  return /^(?:[^:]+|\[.+\]):\d+$/.test(text) ? text : withPort(text.replace(/^\[|\]$/g, ""), 2377);
}
