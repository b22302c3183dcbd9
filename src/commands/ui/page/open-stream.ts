/** A stream of messages from `weft ui`. */

/** Time until the page opens a stream again after its end. */
export const RETRY_MS = 2_000;

/** Returns a function that closes the stream. After that, neither function is called. */
export function openStream<Message>(
  path: string,
  onMessage: (message: Message) => void,
  onEnd: () => void,
): () => void {
  const socket = new WebSocket(new URL(path, location.href).href.replace(/^http/, "ws"));
  socket.onmessage = ({ data }: MessageEvent<string>) => onMessage(JSON.parse(data) as Message);
  socket.onclose = onEnd;
  return () => {
    socket.onmessage = socket.onclose = null;
    socket.close();
  };
}
