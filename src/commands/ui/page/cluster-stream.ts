/** The cluster's state as the server streams it. */
import { useEffect, useState } from "preact/hooks";
import type { FeedMessage } from "../ui-state.ts";
import { type ClusterView, NO_VIEW, viewAfter } from "./cluster-view.ts";

/** The server sends each second. After this silence the state counts as outdated, as when an SSH tunnel hangs. */
const SILENCE_MS_MAX = 8_000;

export function useClusterStream(): ClusterView {
  const [view, setView] = useState(NO_VIEW);
  useEffect(() => {
    const source = new EventSource("stream");
    let silence: ReturnType<typeof setTimeout>;
    const take = (message: FeedMessage) => {
      setView((before) => viewAfter(before, message));
      if (message.kind === "usage") return;
      clearTimeout(silence);
      if (message.kind === "problem") return;
      silence = setTimeout(() => fail("No new state arrives."), SILENCE_MS_MAX);
    };
    const fail = (message: string) => take({ kind: "problem", message });
    source.onmessage = ({ data }: MessageEvent<string>) => take(JSON.parse(data) as FeedMessage);
    // The browser connects again by itself, unless the server refuses the token.
    source.onerror = () =>
      fail(
        source.readyState === EventSource.CLOSED
          ? "This address has expired. Open the one that 'weft ui' printed last."
          : "'weft ui' does not answer. Is it still running?",
      );
    return () => {
      clearTimeout(silence);
      source.close();
    };
  }, []);
  return view;
}
