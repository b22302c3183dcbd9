/** Addresses in the notation of Docker's `--host`. */
import { InvalidParameterError } from "../../../base/errors.ts";
import { PORT_MAX } from "../../../base/net/host-port.ts";

export type ApiAddress =
  { readonly kind: "unix"; readonly path: string } | ({ readonly kind: "tcp" } & TcpAddress);

/** Reads `unix:///path` or `tcp://host:port`. */
export function parseHost(text: string): ApiAddress {
  if (text.startsWith("unix://")) {
    const path = text.slice("unix://".length);
    if (path.startsWith("/")) return { kind: "unix", path };
  } else if (text.startsWith("tcp://")) {
    const parsed = parseTcpAddress(text.slice("tcp://".length).replace(/\/$/, ""));
    if (parsed !== undefined) return { kind: "tcp", ...parsed };
  }
  throw new InvalidParameterError(
    `invalid host ${JSON.stringify(text)}: expected unix:///absolute/path or tcp://address:port`,
  );
}

export interface TcpAddress {
  readonly host: string;
  readonly port: number;
}

/** Reads `127.0.0.1:9480`, `[::1]:9480` or `n1:9480`; undefined for anything else. */
export function parseTcpAddress(text: string): TcpAddress | undefined {
  const match = /^(\[[0-9a-fA-F:.]+\]|[^:/[\]]+):(\d{1,5})$/.exec(text);
  const port = Number(match?.[2]);
  if (match?.[1] === undefined || port < 1 || port > PORT_MAX) return undefined;
  return { host: match[1].replace(/^\[|\]$/g, ""), port };
}

/** An address for the API to listen on. TCP is accepted only with certificates. */
export function parseListenHost(text: string, hasCertificates: boolean): ApiAddress {
  const address = parseHost(text);
  if (address.kind === "unix" || hasCertificates) return address;
  throw new InvalidParameterError(
    `${text} needs TLS with client certificates (--tlscacert, --tlscert, --tlskey): every client of the API has root access to this host`,
  );
}
