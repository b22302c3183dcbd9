/**
 * Reads a task's sockets from the tables of its network namespace: the ports that are served, and the connections from outside.
 * They are more exact than conntrack.
 *
 * For each TCP table the kernel walks over the connections of all namespaces, which takes some 5 ms even for an empty one. The
 * number of sockets in a namespace is cheap, and so is the list of listening ones.
 */
import { existsSync, readFileSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { addressOfBytes, canonicalAddress } from "../../../base/net/ip-address.ts";
import { type TCPListener, tcpListeners } from "../../../kernel/sockets/tcp-listeners.ts";
import type { PortProtocol } from "../../../shared/cluster/objects.ts";
import { decodeSCTP, SCTP_TABLES } from "./sctp-sockets.ts";

/** A listening socket, or an unconnected one of UDP. */
export interface BoundSocket {
  readonly protocol: PortProtocol;
  readonly port: number;
  /** As "0.0.0.0", "::" or "127.0.0.1". */
  readonly address: string;
  /** The socket takes no IPv4 clients. Only the socket diagnosis of TCP shows that. */
  readonly isIPv6Only?: boolean;
}

export interface TaskSockets {
  /** Those at loopback addresses included. */
  readonly listeners: readonly BoundSocket[];
  /** Ports that other hosts can reach, as "tcp/80". */
  readonly served: ReadonlySet<string>;
  /** The ports among them that IPv6 clients reach. */
  readonly served6: ReadonlySet<string>;
  /** The namespace's IPv6 addresses, each as 32 hexadecimal digits. */
  readonly addresses6: ReadonlySet<string>;
  /** Remote ends of open connections from outside, by the task's port. */
  readonly connections: ReadonlyMap<number, ReadonlySet<string>>;
  /** The same for SCTP associations. */
  readonly associations: ReadonlyMap<number, ReadonlySet<string>>;
  /** UDP ports with datagrams that the task has not read yet. */
  readonly unread: ReadonlySet<number>;
}

const TABLES = ["tcp", "tcp6", "udp", "udp6"] as const;
const ADDRESS_TABLE = "if_inet6";
type Table = (typeof TABLES)[number] | typeof ADDRESS_TABLE | (typeof SCTP_TABLES)[number];
export type SocketTables = Readonly<Partial<Record<Table, string>>>;

/** The part of a task's sockets that a start needs. */
export type TaskServers = Pick<TaskSockets, "listeners" | "served" | "served6" | "addresses6">;

/** Undefined if the sockets cannot be read, since the process has ended or is invisible here. */
export async function socketsOf(pid: number): Promise<TaskSockets | undefined> {
  const tables = await tablesOf(pid, TABLES);
  return tables && decodeSockets(tables);
}

/** The same without the TCP tables. UDP's are cheap, and some kernels have no socket diagnosis for UDP. */
export async function serversOf(pid: number): Promise<TaskServers | undefined> {
  let listeners: readonly TCPListener[];
  try {
    listeners = tcpListeners(`/proc/${pid}/ns/net`);
  } catch {
    // The process has ended, or the kernel has no socket diagnosis at all.
    return await socketsOf(pid);
  }
  const tables = await tablesOf(pid, ["udp", "udp6"]);
  return tables && decodeSockets(tables, listeners);
}

async function tablesOf(pid: number, wanted: readonly string[]): Promise<SocketTables | undefined> {
  const counts = await socketCountsOf(pid);
  if (counts === undefined) return undefined;
  const tables = [
    ...wanted.filter((table) => !hasNone(counts, table)),
    ADDRESS_TABLE,
    ...SCTP_TABLES,
  ];
  const read = async (table: string) => [table, await readFile(pathOf(pid, table), "latin1")];
  try {
    return Object.fromEntries(
      await Promise.all(existingTables(pid, tables).map(read)),
    ) as SocketTables;
  } catch {
    return undefined;
  }
}

/** The kernel's socket counts by kind. Undefined if they cannot be read. Cheap, unlike the sockets themselves. */
export async function socketCountsOf(pid: number): Promise<string | undefined> {
  try {
    const tables = ["sockstat", ...existingTables(pid, ["sockstat6"])];
    // The thread pool would take ten times as long.
    return socketCounts(tables.map((table) => readFileSync(pathOf(pid, table), "latin1")).join(""));
  } catch {
    return undefined;
  }
}

/** Whether the counts show no socket for this table. */
function hasNone(counts: string, table: string): boolean {
  return counts.split(", ").includes(`${table.toUpperCase()}: inuse 0`);
}

/** The counts in sockstat that belong to the namespace alone: "TCP: inuse 2", "TCP6: inuse 1". */
export function socketCounts(stat: string): string {
  return (stat.match(/^\w+: inuse \d+/gm) ?? []).join(", ");
}

/** A host without IPv6 or SCTP lacks their tables. */
function existingTables(pid: number, tables: readonly string[]): readonly string[] {
  return tables.filter((table) => existsSync(pathOf(pid, table)));
}

function pathOf(pid: number, table: string): string {
  return `/proc/${pid}/net/${table}`;
}

/** The tables have the format of proc(5). `listeners` stands for the TCP tables if these were not read. */
export function decodeSockets(
  tables: SocketTables,
  listeners: readonly TCPListener[] = [],
): TaskSockets {
  const served = new Set<string>();
  const served6 = new Set<string>();
  const bound: BoundSocket[] = [];
  const serve = (protocol: PortProtocol, port: number, digits: string, isIPv6Only = false) => {
    bound.push({ protocol, port, address: addressOf(digits), isIPv6Only });
    if (isLoopback(digits)) return;
    served.add(`${protocol}/${port}`);
    if (digits.length > IPV4_DIGITS && !isMapped(digits)) served6.add(`${protocol}/${port}`);
  };
  for (const { address, port, isIPv6Only } of listeners)
    serve("tcp", port, digitsOf(address), isIPv6Only);
  const connections = new Map<number, Set<string>>();
  const unread = new Set<number>();
  for (const table of TABLES) {
    const protocol = table.startsWith("tcp") ? "tcp" : "udp";
    for (const line of (tables[table] ?? "").split("\n").slice(1)) {
      const socket = decodeSocketLine(line);
      if (socket === undefined) continue;
      const { state, localPort } = socket;
      const isServer = protocol === "tcp" ? state === LISTEN : state === UNCONNECTED;
      if (isServer) serve(protocol, localPort, socket.localAddress);
      if (protocol === "udp" && socket.unreadBytes > 0) unread.add(localPort);
      if (protocol === "tcp" && isConnection(socket) && !isLoopback(socket.remoteAddress)) {
        connections.getOrInsertComputed(localPort, () => new Set()).add(socket.remote);
      }
    }
  }
  const sctp = decodeSCTP(tables["sctp/eps"] ?? "", tables["sctp/assocs"] ?? "");
  for (const { port, isIPv6 } of sctp.served) {
    served.add(`sctp/${port}`);
    if (isIPv6) served6.add(`sctp/${port}`);
  }
  for (const { port, address } of sctp.bound) {
    bound.push({ protocol: "sctp", port, address: canonicalAddress(address) ?? address });
  }
  const addresses6 = new Set(
    (tables[ADDRESS_TABLE] ?? "").split("\n").map((line) => line.split(" ")[0] ?? ""),
  );
  const { associations } = sctp;
  return { listeners: bound, served, served6, addresses6, connections, associations, unread };
}

interface SocketLine {
  readonly localAddress: string;
  readonly localPort: number;
  readonly remoteAddress: string;
  /** Address and port. */
  readonly remote: string;
  readonly state: number;
  readonly unreadBytes: number;
  /** Retransmissions of the same bytes without an acknowledgement. */
  readonly repeats: number;
  /** 0 after the last process has closed the socket. */
  readonly inode: number;
}

/** States of include/net/tcp_states.h; UDP uses two of them. */
const ESTABLISHED = 0x01;
const SYN_RECV = 0x03;
const FIN_WAIT1 = 0x04;
const FIN_WAIT2 = 0x05;
const UNCONNECTED = 0x07;
const CLOSE_WAIT = 0x08;
const LAST_ACK = 0x09;
const LISTEN = 0x0a;
const CLOSING = 0x0b;
/** The connection may still transfer data. */
const OPEN = new Set([ESTABLISHED, SYN_RECV, FIN_WAIT1, CLOSE_WAIT, LAST_ACK, CLOSING]);

/** The timer for unacknowledged bytes. */
const TIMER_REPEAT = "01";
/**
 * A connection with more unacknowledged retransmissions counts as dead: the client's host has failed, or the network is
 * cut. They take six seconds. At 5 % packet loss this is wrong once in three million cases.
 */
const REPEATS_MAX = 4;

const HEX = 16;
const IPV4_DIGITS = 8;

/** One line in the format of proc(5). Undefined for the heading, which has no numbers. */
function decodeSocketLine(line: string): SocketLine | undefined {
  const [, local, remote, state, queues, timer, repeats, , , inode] = line.trim().split(/\s+/);
  if (local === undefined || remote === undefined || inode === undefined) return undefined;
  const [localAddress = "", port = ""] = local.split(":");
  return {
    localAddress,
    localPort: Number.parseInt(port, HEX),
    remoteAddress: remote.split(":")[0] ?? "",
    remote,
    state: Number.parseInt(state ?? "", HEX),
    unreadBytes: Number.parseInt(queues?.split(":")[1] ?? "", HEX),
    repeats: timer?.startsWith(`${TIMER_REPEAT}:`) ? Number.parseInt(repeats ?? "", HEX) : 0,
    inode: Number(inode),
  };
}

/** A connection that the server has half closed counts for as long as the server reads. */
function isConnection({ state, inode, repeats }: SocketLine): boolean {
  if (repeats > REPEATS_MAX) return false;
  return OPEN.has(state) || (state === FIN_WAIT2 && inode !== 0);
}

/** An address as the tables have it: words in the machine's byte order. */
function digitsOf(address: Buffer): string {
  return Buffer.from(address).swap32().toString("hex").toUpperCase();
}

function addressOf(digits: string): string {
  return addressOfBytes(Buffer.from(digits, "hex").swap32()) ?? digits;
}

/** The address of a connection's remote end. An IPv4 client of an IPv6 socket has its IPv4 address. */
export function clientOf(remote: string): string {
  const [digits = ""] = remote.split(":");
  return addressOf(isMapped(digits) ? digits.slice(-8) : digits);
}

/** An IPv4 address mapped into IPv6, ::ffff:0:0/96, as words in the machine's byte order. */
function isMapped(address: string): boolean {
  return /^0{16}FFFF0000/.test(address);
}

/** 127.0.0.0/8, ::1 and ::ffff:127.0.0.0/104, as words in the machine's byte order. */
function isLoopback(address: string): boolean {
  return (
    /^(0{16}FFFF0000)?[0-9A-F]{6}7F$/.test(address) ||
    address === "00000000000000000000000001000000"
  );
}
