/** A worker notes which of its tasks ask it for what only managers answer, so that `weft why` can name them. */
import type { IncomingMessage } from "node:http";
import { messageOf } from "../../../base/errors.ts";
import { peerOf } from "../../../kernel/system/peer-credentials.ts";
import { isWorkersRefusal } from "../../../shared/cluster/stored-texts.ts";
import type { ApiContext } from "../request/call.ts";
import { clientSocketOf } from "../request/client-socket.ts";

export function noteRefusedTask(
  { backend }: ApiContext,
  request: IncomingMessage,
  error: unknown,
): void {
  const pid = isWorkersRefusal(messageOf(error)) ? peerOf(clientSocketOf(request))?.pid : undefined;
  if (pid) backend.member()?.agent.worker.noteRefusal(pid);
}
