/** Receives the kernel's events about nftables in this process' namespace. */
import { NETLINK_NETFILTER } from "../netlink/netlink-socket.ts";
import { type EventGroups, type Subscription, subscribe } from "../netlink/subscription.ts";
import { type NftEvent, nftEventsIn } from "./decode-events.ts";

export interface NftListener {
  readonly onEvent: (event: NftEvent) => void;
  /** The socket's buffer was full, and events are lost. */
  readonly onGap: () => void;
}

const NFNLGRP_NFTABLES = 7;

const NFTABLES: EventGroups = {
  what: "nftables",
  protocol: NETLINK_NETFILTER,
  groups: [NFNLGRP_NFTABLES],
  // The kernel sends all events of a transaction at once. This holds those of a block list with 100,000 addresses.
  waitingBytes: 16 * 1_024 * 1_024,
};

/** Listens when it returns. */
export function watchNft({ onEvent, onGap }: NftListener): Subscription {
  const onDatagram = (bytes: Buffer) => {
    for (const event of nftEventsIn(bytes)) onEvent(event);
  };
  return subscribe(NFTABLES, { onDatagram, onGap });
}
