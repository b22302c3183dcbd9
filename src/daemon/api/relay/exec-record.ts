/** The fields of an exec's line in the log. Arguments and environment may have secrets, and are left out. */
import type { Socket } from "node:net";
import { TLSSocket } from "node:tls";
import { recordOf } from "../../../base/data/decode.ts";
import { peerOf } from "../../../kernel/system/peer-credentials.ts";
import { jsonOf } from "../engine/engine-proxy.ts";

/** A longer name of a program is cut. */
const PROGRAM_LENGTH_MAX = 256;

/** `body` is a request that the Engine has accepted. */
export function programOf(body: Buffer): string {
  // Go reads keys without case, and the last one counts.
  const fields = Object.entries(recordOf(jsonOf({ body })));
  const [program] = [fields.findLast(([key]) => key.toLowerCase() === "cmd")?.[1]].flat();
  return programName(program);
}

/** By mistake, a command's first word may be a whole command line or an assignment. */
export function programName(program: unknown): string {
  const [name = ""] = typeof program === "string" ? program.split(/[\s=]/, 1) : [];
  return name.slice(0, PROGRAM_LENGTH_MAX);
}

/** The client's certificate and address, or its user and process on a unix socket. */
export function clientOf(socket: Socket): string {
  if (socket instanceof TLSSocket) {
    return `${String(socket.getPeerCertificate().subject?.CN)} at ${socket.remoteAddress}`;
  }
  const peer = peerOf(socket);
  return peer === undefined ? "unknown" : `uid ${peer.uid}, pid ${peer.pid}`;
}
