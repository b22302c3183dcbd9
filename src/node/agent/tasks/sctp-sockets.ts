/** Reads a task's SCTP sockets from the kernel's tables (net/sctp/proc.c). Pure. */

/** The tables exist while the kernel's SCTP module is loaded. */
export const SCTP_TABLES = ["sctp/eps", "sctp/assocs"] as const;

export interface SCTPSockets {
  readonly served: readonly SCTPServer[];
  /** One entry for each address of each server, loopback included. */
  readonly bound: readonly { readonly port: number; readonly address: string }[];
  /** Remote addresses and ports of associations from outside, by the task's port. */
  readonly associations: ReadonlyMap<number, ReadonlySet<string>>;
}

export interface SCTPServer {
  readonly port: number;
  readonly isIPv6: boolean;
}

const ENDPOINT_PORT = 5;
const ENDPOINT_ADDRESSES = 8;
const PORT = 11;
const REMOTE_PORT = 12;
/** Between the local and the remote addresses. */
const ARROW = "<->";

/** The first table lists only endpoints that listen. */
export function decodeSCTP(endpoints: string, associations: string): SCTPSockets {
  const served = rowsOf(endpoints).flatMap((words) => {
    const addresses = words.slice(ENDPOINT_ADDRESSES).filter((one) => !isLoopback(one));
    const port = Number(words[ENDPOINT_PORT]);
    const isIPv6 = addresses.some((address) => address.includes(":"));
    return addresses.length === 0 ? [] : [{ port, isIPv6 }];
  });
  const bound = rowsOf(endpoints).flatMap((words) => {
    const port = Number(words[ENDPOINT_PORT]);
    return words.slice(ENDPOINT_ADDRESSES).map((address) => ({ port, address }));
  });
  const open = new Map<number, Set<string>>();
  for (const words of rowsOf(associations)) {
    const remote = words[words.indexOf(ARROW) + 1] ?? "";
    if (isLoopback(remote)) continue;
    const port = Number(words[PORT]);
    open.getOrInsertComputed(port, () => new Set()).add(`${remote}/${words[REMOTE_PORT]}`);
  }
  return { served, bound, associations: open };
}

/** The primary address has an asterisk. */
function rowsOf(table: string): readonly (readonly string[])[] {
  return table
    .split("\n")
    .slice(1)
    .filter(Boolean)
    .map((line) => line.trim().split(/[\s*]+/));
}

function isLoopback(address: string): boolean {
  return address.startsWith("127.") || /^(0000:){7}0001$/.test(address);
}
