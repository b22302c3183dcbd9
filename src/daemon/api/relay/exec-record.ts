/** The fields of an exec's line in the log. Arguments and environment may have secrets, and are left out. */
import type { Socket } from "node:net";
import { TLSSocket } from "node:tls";
import { peerOf } from "../../../kernel/system/peer-credentials.ts";
import { required, struct, texts } from "../../../shared/cluster/objects/schema.ts";
import { decodeText } from "../wire/parse-json.ts";

/** The length at which a program's name is cut. */
const PROGRAM_LENGTH_MAX = 256;

const execRequest = struct("types.ExecConfig", { command: required("Cmd", texts, []) });

/** The name of an exec's program. `body` is a request that the Engine has accepted. */
export function programOf(body: Buffer): string {
  return programName(decodeText(execRequest, body.toString("utf8")).command[0]);
}

/** The program's name in a command's first word, which by mistake may be a whole command line or an assignment. */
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
