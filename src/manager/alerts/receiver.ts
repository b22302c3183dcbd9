/** The requests to a receiver. No error has the URL, whose path is a secret. */
import { once } from "node:events";
import type { IncomingMessage } from "node:http";
import { messageOf, UnavailableError } from "../../base/errors.ts";
import { hostRoots } from "../../base/net/host-roots.ts";
import { request as plainRequest } from "../../base/net/node-http.ts";
import { VERSION } from "../../base/version.ts";
import type { Message } from "../store/records/alert-records.ts";

/** The time for a receiver's answer. A slower one counts as none. */
const REQUEST_MS_MAX = 10_000;

/** Posts the message, or without one fetches the URL. Rejects unless the status is 2xx, so it follows no redirect. */
export async function callReceiver(
  address: string,
  message: Message | undefined,
  signal: AbortSignal,
): Promise<void> {
  const url = new URL(address);
  const late = AbortSignal.timeout(REQUEST_MS_MAX);
  const options = {
    method: message ? "POST" : "GET",
    headers: {
      "User-Agent": `weft/${VERSION}`,
      ...(message && { "Content-Type": "application/json" }),
    },
    agent: false,
    signal: AbortSignal.any([signal, late]),
  };
  let status: number;
  try {
    const request =
      url.protocol === "https:"
        ? (await import("node:https")).request(url, { ...options, ca: hostRoots() })
        : plainRequest(url, options);
    request.on("error", () => {}).end(message && JSON.stringify(message));
    const [answer] = (await once(request, "response")) as [IncomingMessage];
    status = answer.statusCode ?? 0;
    answer.destroy();
  } catch (error) {
    // Node.js appends advice about a flag of its own, and has only a code after it has tried several addresses.
    const cause = messageOf(error).split(";")[0] || (error as NodeJS.ErrnoException).code;
    const reason = late.aborted ? `no answer within ${REQUEST_MS_MAX / 1_000} s` : cause;
    throw new UnavailableError(`${url.host} cannot be reached: ${reason}`);
  }
  if (status < 200 || status > 299)
    throw new UnavailableError(`${url.host} answers with status ${status}`);
}
