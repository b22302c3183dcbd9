/** `/weft/reconnect`: new addresses of a manager or of this node. The path is Weft's own. */
import { InvalidParameterError } from "../base/errors.ts";
import { type Answer, type ApiCall, readRequest } from "./call.ts";
import { reconnectRequest } from "./wire/swarm-requests.ts";

export async function postReconnect(call: ApiCall): Promise<Answer> {
  const request = await readRequest(call, reconnectRequest);
  if (Object.values(request).every((value) => value === "")) {
    throw new InvalidParameterError("name a manager's address, or a new address of this node");
  }
  await call.context.backend.reconnect(request);
  return { status: 200, body: {} };
}
