/** The cluster's state as the server streams it. */
import { useEffect, useState } from "preact/hooks";
import type { FeedMessage } from "../ui-state.ts";
import { type ClusterView, NO_VIEW, viewAfter } from "./cluster-view.ts";
import { openStream, RETRY_MS } from "./open-stream.ts";

/** The server sends each second. After this silence the state counts as outdated, as when an SSH tunnel hangs. */
const SILENCE_MS_MAX = 8_000;

export function useClusterStream(): ClusterView {
  const [view, setView] = useState(NO_VIEW);
  const [attempt, setAttempt] = useState(0);
  useEffect(() => {
    let silence: ReturnType<typeof setTimeout>;
    const take = (message: FeedMessage) => {
      setView((before) => viewAfter(before, message));
      if (message.kind === "usage") return;
      clearTimeout(silence);
      if (message.kind === "problem") return;
      silence = setTimeout(() => fail("No new state arrives."), SILENCE_MS_MAX);
    };
    const fail = (message: string) => take({ kind: "problem", message });
    const onEnd = async () => {
      // The browser hides the status of a refused WebSocket.
      const answer = await fetch(".").catch(() => undefined);
      if (answer?.status === 404) {
        return fail("This address has expired. Open the one that 'weft ui' printed last.");
      }
      fail("'weft ui' does not answer. Is it still running?");
      setTimeout(() => setAttempt(attempt + 1), RETRY_MS);
    };
    return openStream("stream", take, () => void onEnd());
  }, [attempt]);
  return view;
}
