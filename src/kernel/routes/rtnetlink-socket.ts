/** A socket for rtnetlink's requests. The kernel has answered a request when `send` returns. */

import { randomInt } from "node:crypto";
import { constants } from "node:os";
import { SystemError } from "../../base/errors.ts";
import { answerTo } from "../netlink/answers.ts";
import { dump } from "../netlink/dump.ts";
import {
  type Acknowledgement,
  acknowledgementOf,
  hostU32,
  NLM_F_ACK,
  NLM_F_DUMP,
  request,
  type Span,
} from "../netlink/message.ts";
import {
  bindNetlinkSocket,
  NETLINK_ROUTE,
  openNetlinkSocket,
  SOL_NETLINK,
} from "../netlink/netlink-socket.ts";
import { libc } from "../system/libc.ts";
import { inNetworkNamespace } from "../system/netns.ts";
import { AF_INET, AF_INET6, AF_UNSPEC } from "../system/sockets.ts";
import { familyOf } from "./decode-objects.ts";
import { IFLA_EXT_MASK, OBJECTS, type ObjectName, RTM_GET } from "./rtnetlink.ts";

/** Errors come without a copy of the request, and with the kernel's reason. */
const NETLINK_CAP_ACK = 10;
const NETLINK_EXT_ACK = 11;
/** Leaves out the counters, which are half of a link's message. */
const RTEXT_FILTER_SKIP_STATS = 1 << 3;
/** The kernel lacks the address family. The list is empty. */
const UNSUPPORTED = [constants.errno.EAFNOSUPPORT, constants.errno.EOPNOTSUPP];
const { EACCES, EAGAIN, EHOSTUNREACH, EINVAL, ENETUNREACH, ENODEV, ENOENT } = constants.errno;
/** The errors for a missing link, next hop or route, and for routes of the types unreachable, blackhole, prohibit and throw. */
const ABSENT = [ENODEV, ENOENT, ENETUNREACH, EHOSTUNREACH, EINVAL, EACCES, EAGAIN];

/** If a list changes while it is read, it is read up to this many times. The last reading may lack entries. */
export const TRIES = 3;
export const IP_FAMILIES = [AF_INET, AF_INET6];

/** This process' sockets have port IDs of one block. Other programs have their process ID, or a negative number. */
const PORTS = 0x1_0000;
const FIRST_PORT = randomInt(0x4000, 0x8000) * PORTS;
let socketsOpened = 0;

/** Whether a request of this process has caused the event with this port ID. */
export function isOwnPort(port: number): boolean {
  return port >= FIRST_PORT && port < FIRST_PORT + PORTS;
}

/** One message of a list. `bytes` stays as it is. */
export type Entry = readonly [bytes: Buffer, body: Span];

export interface ListPart {
  readonly entries: readonly Entry[];
  /** Whether the list has changed while it was read, so that entries may be missing. */
  readonly isInterrupted: boolean;
}

export class RtnetlinkSocket implements Disposable {
  readonly #fd: number;

  /** `namespace`: the file of a network namespace. Undefined for that of this process. */
  constructor(namespace: string | undefined) {
    this.#fd = inNetworkNamespace(namespace, () => openNetlinkSocket(libc(), NETLINK_ROUTE));
    for (const option of [NETLINK_CAP_ACK, NETLINK_EXT_ACK]) {
      libc().setsockopt(this.#fd, SOL_NETLINK, option, 1);
    }
    // If the port is taken, the kernel chooses another one. Events then count as those of another program.
    bindNetlinkSocket(libc(), this.#fd, FIRST_PORT + (socketsOpened++ % PORTS));
  }

  [Symbol.dispose](): void {
    libc().close(this.#fd);
  }

  /** Must be read to its end. */
  *list(object: ObjectName, family = AF_UNSPEC): Generator<ListPart> {
    const message = listRequest(object, family);
    const asked = { message, what: `the kernel's ${object} table`, emptyErrnos: UNSUPPORTED };
    for (const { bytes, bodies, isInterrupted } of dump(this.#fd, asked)) {
      // For a family that it lacks, the kernel may list the others.
      const isAsked = (body: Span) => family === AF_UNSPEC || familyOf(bytes, body) === family;
      yield { entries: bodies.filter(isAsked).map((body) => [bytes, body]), isInterrupted };
    }
  }

  /** One object. `body`: the structure and the attributes that select it. Undefined if there is none. */
  get(object: ObjectName, body: readonly Buffer[]): Entry | undefined {
    // The acknowledgement ends the answer, as the last part ends a list.
    const message = request(OBJECTS[object].type + RTM_GET, NLM_F_ACK, 0, body);
    const asked = { message, what: `the kernel's ${object}`, emptyErrnos: ABSENT };
    const parts = [...dump(this.#fd, asked)];
    return parts.flatMap(({ bytes, bodies }) => bodies.map((one): Entry => [bytes, one]))[0];
  }

  /** Each request has its index in the array as sequence number. The kernel continues after a refused one. */
  async send(requests: readonly Buffer[]): Promise<readonly Acknowledgement[]> {
    if (requests.length === 0) return [];
    const bytes = Buffer.concat(requests);
    // The kernel may wait for locks, so the call runs outside the event loop.
    const sent = await libc().sendAside(this.#fd, bytes, 0);
    if (sent !== bytes.length) throw new SystemError("the kernel does not accept netlink messages");
    return requests.map((_, sequence) =>
      answerTo(libc(), this.#fd, (answer) => acknowledgementOf(answer, sequence)),
    );
  }
}

function listRequest(object: ObjectName, family: number): Buffer {
  const { type, structureBytes } = OBJECTS[object];
  const structure = Buffer.alloc(structureBytes);
  structure[0] = family;
  const filter = object === "link" ? [hostU32(IFLA_EXT_MASK, RTEXT_FILTER_SKIP_STATS)] : [];
  return request(type + RTM_GET, NLM_F_DUMP, 0, [structure, ...filter]);
}
