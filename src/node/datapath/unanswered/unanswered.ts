/**
 * Keeps packets of clients while a service has no task and the next one is starting. The rules neither answer nor
 * refuse them. As soon as a task serves, the packets are repeated. So a client waits no longer than necessary: TCP
 * retransmits ever more rarely, and most UDP clients do not repeat datagrams.
 */

import type { Logger } from "../../../base/logger.ts";
import type { Nft } from "../../../kernel/nft/nft.ts";
import { PacketLog } from "../../../kernel/nft/packet-log.ts";
import { sendRawPackets } from "../../../kernel/packets/raw-packet.ts";
import { type Libc, libc } from "../../../kernel/system/libc.ts";
import { inNetworkNamespace, type Within } from "../../../kernel/system/netns.ts";
import { LOG_GROUP, LOG_UNANSWERED } from "../desired/rules/chain-parts.ts";
import type { Offload } from "../offload/offload.ts";
import { askedAgain } from "./ask-again.ts";
import { LinkHook } from "./link-hook.ts";

/** Adds and removes log rules. The transaction fails if the kernel does not support them. */
const PROBE = [
  "add table inet weft_probe",
  "add chain inet weft_probe probe",
  ...LOG_UNANSWERED.map((rule) => `add rule inet weft_probe probe ${rule}`),
  "delete table inet weft_probe",
].join("\n");

/** Works in one network namespace. */
export class Unanswered {
  readonly #libc: Libc = libc();
  readonly #within: Within;
  readonly #log: PacketLog;
  readonly #linkHook: LinkHook | undefined;

  /** Throws if the kernel does not support it. Without a link hook, only packets of local processes are repeated. */
  constructor(within: Within, linkHook?: LinkHook) {
    this.#within = within;
    this.#log = new PacketLog(within, LOG_GROUP);
    this.#linkHook = linkHook;
  }

  /**
   * Sends the kept packets again from their original source, so that all of the host's rules apply. If still no task
   * serves, they are kept again. Returns the number of packets.
   */
  askAgain(): number {
    const { own, others } = askedAgain(this.#log.take());
    sendRawPackets(this.#libc, own, this.#within);
    this.#linkHook?.enter(others);
    return own.length + others.length;
  }

  close(): void {
    this.#log.close();
  }
}

/**
 * For the host's namespace. Undefined if rules cannot log packets, if links cannot have programs, or if another process
 * reads the log. Clients then retransmit on their own.
 */
export async function openUnanswered(
  log: Logger,
  nft: Nft,
  offload: Offload | undefined,
): Promise<Unanswered | undefined> {
  if (offload === undefined) return undefined;
  try {
    await nft.run(PROBE);
    return new Unanswered((work) => work(), new LinkHook(libc(), offload));
  } catch (error) {
    log.info("packets of clients that wait for a task are not kept", { error });
    return undefined;
  }
}

/** For a container's namespace, given by its file. */
export function unansweredIn(path: string): Unanswered {
  return new Unanswered((work) => inNetworkNamespace(path, work));
}
