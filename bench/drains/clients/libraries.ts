/** The clients that run in Node.js. They repeat a request only where their library does so by default. */
import { once } from "node:events";
import { setTimeout as pause } from "node:timers/promises";
import { ECHO } from "../echo-method.ts";
import { BODY, eachConnection, PAUSE_MS_MAX, randomPause, TIMEOUT_MS, urlOf } from "./client.ts";

export const fetchClient = eachConnection(async (target, report) => {
  for (;;) {
    try {
      const signal = AbortSignal.timeout(TIMEOUT_MS);
      const response = await fetch(urlOf(target), { method: "POST", body: BODY, signal });
      await response.text();
      report(response.ok ? undefined : `status ${response.status}`);
    } catch (error) {
      const { cause, name } = error as Error & { readonly cause?: NodeJS.ErrnoException };
      report(cause?.code ?? name);
    }
    await randomPause();
  }
});

export const grpcClient = eachConnection(async ({ host, port }, report) => {
  const { Client, credentials, status } = await import("@grpc/grpc-js");
  // Without this option, all channels would share one connection.
  const options = { "grpc.use_local_subchannel_pool": 1 };
  const client = new Client(`${host}:${port}`, credentials.createInsecure(), options);
  const { path, requestSerialize: encode, responseDeserialize: decode } = ECHO;
  for (;;) {
    const loss = await new Promise<string | undefined>((resolve) => {
      const deadline = Date.now() + TIMEOUT_MS;
      client.makeUnaryRequest(path, encode, decode, Buffer.from(BODY), { deadline }, (error) =>
        resolve(error === null ? undefined : status[error.code]),
      );
    });
    report(loss);
    await randomPause();
  }
});

/** The code of a connection that ended without a close frame: RFC 6455 §7.1.5. */
const ABNORMAL_CLOSURE = 1006;
/** The least pause after an echo, in which a close frame that follows the echo arrives. */
const WEBSOCKET_PAUSE_MS = PAUSE_MS_MAX / 4;

/** A connection's end is one loss if a message has no echo, or if the close frame is missing. */
export const webSocketClient = eachConnection(async ({ host, port }, report) => {
  for (;;) {
    const socket = new WebSocket(`ws://${host}:${port}/`);
    const closed = new Promise<number>((resolve) => {
      socket.addEventListener("close", ({ code }) => resolve(code));
    });
    await happens(socket, "open", closed);
    let isEchoed = true;
    while (isEchoed && socket.readyState === WebSocket.OPEN) {
      socket.send(BODY);
      isEchoed = await happens(socket, "message", closed);
      if (isEchoed) report();
      await pause(WEBSOCKET_PAUSE_MS + Math.random() * (PAUSE_MS_MAX - 2 * WEBSOCKET_PAUSE_MS));
    }
    socket.close();
    const timeout = pause(TIMEOUT_MS, ABNORMAL_CLOSURE);
    if (!isEchoed) report("no echo");
    else if ((await Promise.race([closed, timeout])) === ABNORMAL_CLOSURE) report("no close frame");
    await randomPause();
  }
});

/** Whether the event comes before the connection's end and the timeout. */
function happens(socket: WebSocket, event: string, closed: Promise<unknown>): Promise<boolean> {
  const happened = once(socket, event, { signal: AbortSignal.timeout(TIMEOUT_MS) }).then(
    () => true,
    () => false,
  );
  return Promise.race([happened, closed.then(() => false)]);
}
