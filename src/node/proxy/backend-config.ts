/** The backends and servers with which one HAProxy process starts. */
import { BACKEND_KINDS, BACKENDS, PASSED } from "./haproxy-tables.ts";
import { COMPRESSED_TYPES } from "./option-rules.ts";

export interface ServerLine {
  readonly address: string;
  readonly port: number;
  readonly weight: number;
}

/** The number of routes that a new process has backends for. Each takes about 55 kB. */
export function capacityFor(services: number): number {
  return (
    [128, 512, 1_024].find((step) => services < step) ?? (Math.floor(services / 2_048) + 1) * 2_048
  );
}

/**
 * The beginning of a server's name: `s3`, with `t` for TLS and `p` for the PROXY protocol. The name has the protocol,
 * because that cannot change.
 */
export function serverPrefix(init: {
  readonly hasTLS: boolean;
  readonly isDefault: boolean;
}): string {
  return `s${init.hasTLS ? "t" : ""}${init.isDefault ? "p" : ""}`;
}

/** What follows `server NAME` in the configuration and in `add server`. `path` is `BACKEND/NAME`. */
export function serverArguments(path: string, { address, port, weight }: ServerLine): string {
  const [backend = "", name = ""] = path.split("/");
  const isGRPC = backend.startsWith("g");
  // Idle connections end before the usual servers close them, which could meet a request.
  const words = [`${address}:${port} weight ${weight} pool-purge-delay 1s`];
  if (isGRPC) words.push("proto h2");
  if (name.includes("t"))
    words.push(`ssl verify none sni var(txn.host) alpn ${isGRPC ? "h2" : "http/1.1"}`);
  if (name.includes("p")) words.push("send-proxy-v2");
  return words.join(" ");
}

/** The part of the configuration that belongs to one process. */
export function processConfig(init: {
  readonly socket: string;
  readonly description: string;
  readonly capacity: number;
  readonly servers: ReadonlyMap<string, ReadonlyMap<string, ServerLine>>;
}): string {
  const lines = [
    "global",
    `  description ${init.description}`,
    `  stats socket ${init.socket} mode 600 level admin expose-fd listeners`,
    "  stats timeout 24d",
  ];
  const serversOf = (backend: string) =>
    Array.from(
      init.servers.get(backend) ?? [],
      ([name, server]) => `  server ${name} ${serverArguments(`${backend}/${name}`, server)}`,
    );
  for (let index = 0; index < init.capacity; index++) {
    for (const kind of BACKEND_KINDS) {
      const { compresses, repeats } = BACKENDS[kind];
      lines.push(`backend ${kind}${index} from ${repeats ? "versions" : "tasks"}`);
      lines.push("  use-server %[var(txn.server)] if { var(txn.server) -m found }");
      if (compresses)
        lines.push("  compression algo gzip", `  compression type ${COMPRESSED_TYPES.join(" ")}`);
      lines.push(...serversOf(kind + index));
    }
  }
  lines.push(`backend ${PASSED} from connections`, ...serversOf(PASSED));
  return `${lines.join("\n")}\n`;
}
