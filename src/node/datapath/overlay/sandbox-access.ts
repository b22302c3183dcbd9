/** Access to containers' network namespaces. */
import type { Clock, Timer } from "../../../base/clock.ts";
import type { ClientConntrack } from "../../../kernel/conntrack/conntrack.ts";
import { openConntrack } from "../../../kernel/conntrack/conntrack-socket.ts";
import { commit } from "../../../kernel/nft/commit.ts";
import { generationIn } from "../../../kernel/nft/container-generation.ts";
import { ElementSocket } from "../../../kernel/nft/element-socket.ts";
import { nftIn } from "../../../kernel/nft/open-nft.ts";
import type { Table } from "../../../kernel/nft/ruleset.ts";
import type { SocketEnds } from "../../../kernel/packets/raw-packet.ts";
import { changeNetwork, removeFromNetwork } from "../../../kernel/routes/change-network.ts";
import { listLearnedNeighbours } from "../../../kernel/routes/list-network.ts";
import type { NetworkChange } from "../../../kernel/routes/network-change.ts";
import type { Neighbour } from "../../../kernel/routes/network-objects.ts";
import type { SocketPhase } from "../../../kernel/sockets/socket-diag.ts";
import { abortConnectsTo, tcpSocketsTo } from "../../../kernel/sockets/tcp-connections.ts";
import { isNamespace, whenNamespace } from "../../../kernel/system/namespace-file.ts";
import { readContainerTable } from "../tasks/container-tables.ts";
import { type Unanswered, unansweredIn } from "../unanswered/unanswered.ts";
import type { ElementLookup, SandboxStep } from "./sandbox-messages.ts";
import { SANDBOX_TABLE } from "./sandbox-rules.ts";

/** IEEE 802.1D reserves this address for pause frames. A bridge drops them, so no other container gets them. */
const DROPPED_MAC = "01:80:c2:00:00:01";

export interface SandboxAccess {
  /** Whether the namespace exists. */
  isThere(path: string): boolean;
  /** Calls back once, when the namespace exists. */
  whenThere(path: string, onThere: () => void): Timer;
  kernel(path: string): SandboxKernel;
  /** Must be closed. Throws if the kernel does not support it. */
  unanswered(path: string): Pick<Unanswered, "askAgain" | "close">;
}

/** One namespace, for one call at a time. Its sockets are opened on first use. */
export interface SandboxKernel {
  /** Undefined if Weft's table is missing. */
  read(): Promise<Table | undefined>;
  commit(step: SandboxStep): Promise<void>;
  /** Whether another transaction than these commits may have followed the last `read`. Cheap. */
  mayHaveDrifted(): boolean;
  has(lookup: ElementLookup): boolean;
  conntrack(): Promise<Omit<ClientConntrack, "close">>;
  tcpSocketsTo(addresses: readonly string[], phase: SocketPhase): Promise<readonly SocketEnds[]>;
  abortConnectsTo(addresses: readonly string[]): Promise<void>;
  /** The kernel has to ask for the MAC addresses of these addresses again. */
  forgetNeighbours(addresses: readonly string[]): Promise<void>;
  /**
   * Empties the queues of these unresolved neighbours, without an error for the senders. TCP does not repeat a SYN
   * that is in such a queue, and `connect` fails when the kernel gives up on the neighbour.
   */
  dropUnresolved(addresses: readonly string[]): Promise<void>;
  closeSockets(): void;
}

export function sandboxAccess(clock: Clock): SandboxAccess {
  return {
    isThere: isNamespace,
    whenThere: (path, onThere) => whenNamespace(clock, path, onThere),
    kernel: kernelOf,
    unanswered: unansweredIn,
  };
}

function kernelOf(path: string): SandboxKernel {
  const nft = nftIn(path);
  let socket: ElementSocket | undefined;
  let conntrack: ClientConntrack | undefined;
  /** The number that the namespace's last transaction has, unless it was another program's. */
  let generation: number | undefined;
  const elements = () => (socket ??= new ElementSocket(path));
  return {
    async read() {
      generation = generationIn(path);
      return await readContainerTable(path, SANDBOX_TABLE);
    },
    async commit({ transaction, batch }) {
      await (batch === undefined ? commit(nft, transaction) : elements().commit(batch));
      if (generation !== undefined) generation += 1;
    },
    mayHaveDrifted: () => generationIn(path) !== generation,
    has: ({ message }) => elements().has(message),
    conntrack: async () => (conntrack ??= await openConntrack(path)),
    tcpSocketsTo: (addresses, phase) => tcpSocketsTo(path, addresses, phase),
    abortConnectsTo: (addresses) => abortConnectsTo(path, addresses),
    async forgetNeighbours(addresses) {
      const deletions = (await neighboursAmong(path, addresses)).map(
        ({ device, address }) => ({ kind: "neighbour.delete", device, address }) as const,
      );
      await removeFromNetwork(deletions, path);
    },
    async dropUnresolved(addresses) {
      // A deletion alone would report the addresses as unreachable.
      const changes = (await neighboursAmong(path, addresses))
        .filter(({ mac }) => mac === undefined)
        .flatMap(({ device, address }): NetworkChange[] => [
          { kind: "neighbour.replace", device, address, mac: DROPPED_MAC },
          { kind: "neighbour.delete", device, address },
        ]);
      await changeNetwork(changes, path);
    },
    closeSockets() {
      socket?.close();
      void conntrack?.close();
      socket = undefined;
      conntrack = undefined;
    },
  };
}

async function neighboursAmong(
  path: string,
  addresses: readonly string[],
): Promise<readonly Neighbour[]> {
  if (addresses.length === 0) return [];
  const asked = new Set(addresses);
  return (await listLearnedNeighbours(path)).filter(({ address }) => asked.has(address));
}
