/** Receives the kernel's events about links, addresses, routes, rules, neighbours and settings in this process' namespace. */

import { type Message, messagesIn } from "../netlink/message.ts";
import { NETLINK_ROUTE } from "../netlink/netlink-socket.ts";
import { type EventGroups, type Subscription, subscribe } from "../netlink/subscription.ts";
import { AF_BRIDGE } from "../system/sockets.ts";
import {
  decodeAddress,
  decodeEntry,
  decodeLink,
  decodeNeighbour,
  decodePortFlags,
  decodeRoute,
  decodeRule,
  deviceOfSettings,
  familyOf,
  indexAndName,
  type LinkNames,
  protocolOfRoute,
  wentDown,
} from "./decode-objects.ts";
import type {
  ForwardingEntry,
  Link,
  LinkAddress,
  ListedRule,
  Neighbour,
  PortFlags,
  Route,
} from "./network-objects.ts";
import { OBJECTS, RTM_DEL } from "./rtnetlink.ts";
import { isOwnPort, RtnetlinkSocket } from "./rtnetlink-socket.ts";

export type NetworkEvent = Subject & {
  readonly isDeleted: boolean;
  /** Whether this process has asked for the change. The kernel does not tell that for links and forwarding entries. */
  readonly isOwn: boolean;
};

/** A device's name is empty in events that come before that of the new link. */
type Subject =
  | { readonly kind: "link"; readonly link: Link; readonly wentDown: boolean }
  /** A bridge reports its ports a second time. Some changes of their flags have no other event. */
  | { readonly kind: "port"; readonly device: string; readonly flags: PortFlags }
  | ({ readonly kind: "address" } & LinkAddress)
  | { readonly kind: "route"; readonly route: Route; readonly protocol: number }
  | { readonly kind: "rule"; readonly rule: ListedRule }
  | ({ readonly kind: "neighbour" } & Neighbour)
  | ({ readonly kind: "fdb" } & ForwardingEntry)
  /** Forwarding or reverse-path filtering of a link, of "all" or of "default". */
  | { readonly kind: "setting"; readonly device: string };

export interface NetworkListener {
  readonly onEvent: (event: NetworkEvent) => void;
  /** The socket's buffer was full, and events are lost. */
  readonly onGap: () => void;
}

const NETWORK: EventGroups = {
  what: "the network",
  protocol: NETLINK_ROUTE,
  // RTNLGRP_LINK and NEIGH, then IFADDR, ROUTE, RULE and NETCONF of IPv4 and IPv6.
  groups: [1, 3, 5, 7, 8, 24, 9, 11, 19, 25],
  // Some thousand events.
  waitingBytes: 4 * 1_024 * 1_024,
};

/** Listens when it returns. */
export function watchNetwork({ onEvent, onGap }: NetworkListener): Subscription {
  const subscription = subscribe(NETWORK, {
    onDatagram(bytes) {
      for (const message of messagesIn(bytes)) {
        const event = eventOf(bytes, message, names);
        if (event?.kind === "link" && event.isDeleted) names.delete(event.link.index);
        else if (event?.kind === "link") names.set(event.link.index, event.link.name);
        if (event !== undefined) onEvent(event);
      }
    },
    onGap() {
      names = listNames();
      onGap();
    },
  });
  // After the subscription, so that no new link is missed.
  let names = listNames();
  return subscription;
}

/** Events have only a link's index, and the link may be gone when they are read. */
function listNames(): Map<number, string> {
  using socket = new RtnetlinkSocket(undefined);
  const entries = [...socket.list("link")].flatMap((part) => part.entries);
  return new Map(entries.map((entry) => indexAndName(...entry)));
}

function eventOf(bytes: Buffer, message: Message, names: LinkNames): NetworkEvent | undefined {
  const subject = subjectOf(bytes, message, names);
  const isDeleted = (message.type & RTM_DEL) !== 0;
  return subject && { ...subject, isDeleted, isOwn: isOwnPort(message.port) };
}

function subjectOf(bytes: Buffer, { type, body }: Message, names: LinkNames): Subject | undefined {
  const isOfBridge = familyOf(bytes, body) === AF_BRIDGE;
  switch (type & ~RTM_DEL) {
    case OBJECTS.link.type:
      if (isOfBridge) {
        const flags = decodePortFlags(bytes, body);
        return flags && { kind: "port", device: indexAndName(bytes, body)[1], flags };
      }
      return {
        kind: "link",
        link: decodeLink(bytes, body, names),
        wentDown: wentDown(bytes, body),
      };
    case OBJECTS.address.type:
      return { kind: "address", ...decodeAddress(bytes, body, names) };
    case OBJECTS.route.type:
      return {
        kind: "route",
        route: decodeRoute(bytes, body, names),
        protocol: protocolOfRoute(bytes, body),
      };
    case OBJECTS.rule.type:
      return { kind: "rule", rule: decodeRule(bytes, body) };
    case OBJECTS.neighbour.type:
      return isOfBridge
        ? { kind: "fdb", ...decodeEntry(bytes, body, names) }
        : { kind: "neighbour", ...decodeNeighbour(bytes, body, names) };
    case OBJECTS.netconf.type:
      return { kind: "setting", device: deviceOfSettings(bytes, body, names) };
    default:
      return undefined;
  }
}
