/**
 * Builds a packet that makes a TCP client send one: an unexpected SYN with ACK in the server's name. The client answers
 * with an ACK, whatever the sequence numbers are (RFC 5961 §4.2). That ACK has the connection's real numbers, so the
 * client accepts the reset that the rules answer with. Conntrack has no flow that begins with such a packet, and passes
 * it on unchanged. Pure.
 */

import { bytesOf, type RawPacket, rawPacketOf, transportChecksum } from "../packets/raw-packet.ts";
import { IPPROTO_TCP } from "../system/sockets.ts";
import type { Flow } from "./listed-flows.ts";

const TCP_HEADER_BYTES = 20;
const DATA_OFFSET = (TCP_HEADER_BYTES / 4) << 4;
const SYN_ACK = 0x12;

export function questionOf({ client, server }: Pick<Flow, "client" | "server">): RawPacket {
  const segment = Buffer.alloc(TCP_HEADER_BYTES);
  segment.writeUInt16BE(server.port, 0);
  segment.writeUInt16BE(client.port, 2);
  segment.writeUInt8(DATA_OFFSET, 12);
  segment.writeUInt8(SYN_ACK, 13);
  const protocol = IPPROTO_TCP;
  const addresses = { from: bytesOf(server.address), to: bytesOf(client.address), protocol };
  segment.writeUInt16BE(transportChecksum(addresses, segment), 16);
  return rawPacketOf({ from: server.address, to: client.address, protocol }, segment);
}
