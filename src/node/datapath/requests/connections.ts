/** Lists the TCP connections of a task with their records. */
import type { TCPConnection } from "../../../kernel/sockets/socket-diag.ts";
import { tcpConnections } from "../../../kernel/sockets/tcp-connections.ts";
import type { ConnectionState } from "./connection-state.ts";
import { decodeRecord } from "./record.ts";

export interface Connection extends TCPConnection, ConnectionState {}

/** The established TCP connections of a network namespace. Throws if the kernel does not list them. */
export async function connectionsOf(namespace: string): Promise<readonly Connection[]> {
  return (await tcpConnections(namespace)).map((connection) => ({
    ...connection,
    // Other programs than Weft's may have stored values too.
    record: connection.storedValues.flatMap((value) => decodeRecord(value, connection) ?? [])[0],
  }));
}
