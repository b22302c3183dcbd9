/**
 * Lists a host's network state through netlink, in process. Three runs of `ip` and `bridge` use fifty times the
 * processor time, and a daemon reads the state after each change.
 */
import { setImmediate } from "node:timers/promises";
import type { Logger } from "../../base/logger.ts";
import { type Message, messagesIn } from "../netlink/message.ts";
import { NETLINK_ROUTE, netlinkLibrary, openNetlinkSocket } from "../netlink/netlink-socket.ts";
import { CallError, type Libc } from "../system/libc.ts";
import type { RunTool } from "../system/run.ts";
import { AF_INET, AF_INET6, MSG_DONTWAIT } from "../system/sockets.ts";
import { type HostListing, type ListHost, listHost } from "./host-listing.ts";
import {
  ADDRESSES,
  forwardingOf,
  LINKS,
  type Listing,
  neighboursOf,
  routesOf,
  rulesOf,
} from "./rtnetlink.ts";

/** The kernel fills a buffer up to this size. */
const PART_BYTES = 32_768;
/** If a list changes while it is read, it is read again up to this many times. Then the next audit corrects it. */
const TRIES = 3;

/** Uses netlink if the library can be loaded, else the tools. The choice is final for this process. */
export function openHostLister(log: Logger, run: RunTool): ListHost {
  try {
    const library = netlinkLibrary(NETLINK_ROUTE);
    return () => listByNetlink(library);
  } catch (error) {
    log.info("links and routes are listed with ip and bridge", { error });
    return () => listHost(run);
  }
}

/** Lists the network namespace of the process. */
async function listByNetlink(library: Libc): Promise<HostListing> {
  const socket = new RouteSocket(library);
  try {
    const found = await socket.list(LINKS);
    const names = new Map(found.map(({ ifindex, ifname }) => [Number(ifindex), String(ifname)]));
    const addresses = Map.groupBy(await socket.list(ADDRESSES), ({ ifindex }) => ifindex);
    return {
      links: found.map((link) => ({
        ...link,
        master: names.get(Number(link["master"])),
        addr_info: addresses.get(link["ifindex"]) ?? [],
      })),
      routes: [
        await socket.list(routesOf(AF_INET, names)),
        await socket.list(routesOf(AF_INET6, names)),
      ],
      rules: [...(await socket.list(rulesOf(AF_INET))), ...(await socket.list(rulesOf(AF_INET6)))],
      neighbours: await socket.list(neighboursOf(names)),
      fdb: await socket.list(forwardingOf(names)),
    };
  } finally {
    socket.close();
  }
}

class RouteSocket {
  readonly #libc: Libc;
  readonly #fd: number;
  readonly #part = Buffer.alloc(PART_BYTES);
  #sequence = 0;

  constructor(library: Libc) {
    this.#libc = library;
    this.#fd = openNetlinkSocket(library, NETLINK_ROUTE);
  }

  async list<Entry>({ question, decode }: Listing<Entry>): Promise<readonly Entry[]> {
    return await this.#untilWhole(async () => {
      const found: Entry[] = [];
      const isWhole = await this.#each(question, (bytes, message) => {
        const one = decode(bytes, message);
        if (one !== undefined) found.push(one);
      });
      return { found, isWhole };
    });
  }

  close(): void {
    this.#libc.close(this.#fd);
  }

  async #untilWhole<Found>(
    listOnce: () => Promise<{ readonly found: Found; readonly isWhole: boolean }>,
  ): Promise<Found> {
    for (let tries = 1; ; tries++) {
      const { found, isWhole } = await listOnce();
      if (isWhole || tries === TRIES) return found;
    }
  }

  /** Resolves with false if the list has changed while it was read. */
  async #each(
    question: (sequence: number) => Buffer,
    onEntry: (bytes: Buffer, message: Message) => void,
  ): Promise<boolean> {
    this.#sequence += 1;
    const asked = this.#libc.send(this.#fd, question(this.#sequence), 0);
    if (asked < 0) throw new CallError("the kernel refuses a netlink request", asked);
    let isWhole = true;
    for (;;) {
      const length = this.#libc.recv(this.#fd, this.#part, MSG_DONTWAIT);
      if (length < 0) throw new CallError("the kernel does not list its links to the end", length);
      const bytes = this.#part.subarray(0, length);
      for (const message of messagesIn(bytes)) {
        if (message.sequence !== this.#sequence) continue;
        isWhole &&= !message.isInterrupted;
        if (message.isLast) return isWhole;
        onEntry(bytes, message);
      }
      // Other work can run between the parts of a long list.
      await setImmediate();
    }
  }
}
