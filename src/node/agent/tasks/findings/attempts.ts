/** Reads from a task's packets which names and ports it tries in vain. Pure. */
import { decode } from "dns-packet";
import { isWithin, withoutPrefixLength } from "../../../../base/net/ip-address.ts";
import { TCP_FLAGS } from "../../../../kernel/sockets/attempt-socket.ts";
import { IPPROTO_TCP } from "../../../../kernel/system/sockets.ts";
import { isInternalName, type Task } from "../../../../shared/cluster/objects.ts";
import type { Sample } from "./task-problems.ts";

const UDP_HEADER_BYTES = 8;

/** An attempt counts as failed until its answer follows. Hosts outside the cluster are left out. */
export function samplesIn(packet: Buffer, task: Task): readonly Sample[] {
  try {
    const transport = packet.subarray(4 * (packet.readUInt8(0) & 0x0f));
    return packet[9] === IPPROTO_TCP
      ? inTCP(packet, transport, task)
      : inDNS(transport.subarray(UDP_HEADER_BYTES));
  } catch {
    // The packet is cut off, or is no DNS.
    return [];
  }
}

function inTCP(packet: Buffer, tcp: Buffer, task: Task): readonly Sample[] {
  const flags = tcp.readUInt8(TCP_FLAGS.at);
  const isAnswer = (flags & TCP_FLAGS.ack) !== 0;
  const address = (isAnswer ? packet.subarray(12, 16) : packet.subarray(16, 20)).join(".");
  const port = tcp.readUInt16BE(isAnswer ? 0 : 2);
  const subnets = task.networksAttachments.flatMap(({ addresses }) => addresses);
  const isRefusal = (flags & TCP_FLAGS.rst) !== 0;
  const isOwn = address.startsWith("127.") || subnets.map(withoutPrefixLength).includes(address);
  // The task's own rules refuse for a virtual IP without a task, so that SYN is never sent.
  if (isRefusal && isOwn) return [{ problem: { kind: "refusing" }, isPresent: true }];
  const isInternal = address === "127.0.0.1" || subnets.some((cidr) => isWithin(address, cidr));
  return isInternal
    ? [{ problem: { kind: "unreached", address, port }, isPresent: isRefusal || !isAnswer }]
    : [];
}

function inDNS(message: Buffer): readonly Sample[] {
  const { type, questions: [question] = [], answers = [] } = decode(message);
  if (question === undefined) return [];
  const asked = question.name.toLowerCase();
  const about = (names: readonly string[], isPresent: boolean) =>
    names
      .filter(isInternalName)
      .map((name): Sample => ({ problem: { kind: "unresolved", name }, isPresent }));
  if (type === "query") return question.type === "A" ? about([asked], true) : [];
  // A search domain turns "db" into "db.example.com".
  return answers.length > 0 ? about([asked, ...asked.split(".", 1)], false) : [];
}
