/** `/weft/reconnect`: new addresses, or a token for an expired certificate. The path is Weft's own. */
import { InvalidParameterError } from "../../../../base/errors.ts";
import { type Answer, type ApiCall, readRequest } from "../../request/call.ts";
import { reconnectRequest } from "../../wire/swarm-requests.ts";

export async function postReconnect(call: ApiCall): Promise<Answer> {
  const request = await readRequest(call, reconnectRequest);
  if (Object.values(request).every((value) => value === "")) {
    throw new InvalidParameterError(
      "name a manager's address, a new address of this node, or a join token",
    );
  }
  await call.context.backend.life.reconnect(request);
  return { status: 200, body: {} };
}
