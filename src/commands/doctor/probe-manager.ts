/** Tests whether a manager's port answers, and reads the manager's clock from the date header of the answer. */
import { connect } from "node:http2";
import { messageOf } from "../../base/errors.ts";
import type { ManagerFacts } from "./facts.ts";

const ANSWER_MS = 3_000;

/** Neither side's certificate is checked, which is safe: nothing is sent, and only the date is used. */
export async function probeManager(addr: string): Promise<ManagerFacts> {
  try {
    const date = await dateOf(addr);
    if (date === undefined) return { addr };
    // The date has whole seconds. On average half a second is missing.
    return { addr, skewMs: Date.parse(date) + 500 - Date.now() };
  } catch (error) {
    return { addr, error: messageOf(error) };
  }
}

function dateOf(addr: string): Promise<string | undefined> {
  return new Promise((resolve, reject) => {
    const session = connect(`https://${addr}`, {
      rejectUnauthorized: false,
      checkServerIdentity: () => undefined,
    });
    const end = (settle: () => void) => {
      clearTimeout(timer);
      session.destroy();
      settle();
    };
    const timer = setTimeout(
      () => end(() => reject(new Error(`no answer within ${ANSWER_MS} ms`))),
      ANSWER_MS,
    );
    session.once("error", (error) => end(() => reject(error)));
    session.once("connect", () => {
      const stream = session.request({
        ":method": "POST",
        ":path": "/weft.Doctor/Date",
        "content-type": "application/grpc",
      });
      stream.once("response", (headers) => end(() => resolve(headers.date)));
      stream.once("error", (error) => end(() => reject(error)));
      stream.end();
    });
  });
}
