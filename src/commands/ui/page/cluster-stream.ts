/** The cluster's state as the server streams it. */
import { useEffect, useState } from "preact/hooks";

import { applyChange, type FeedMessage, type UIState } from "../ui-state.ts";

export interface ClusterStream {
  readonly state: UIState | undefined;
  /** Why nothing new comes; undefined while it does. */
  readonly problem: string | undefined;
}

export function useClusterStream(): ClusterStream {
  const [stream, setStream] = useState<ClusterStream>({ state: undefined, problem: undefined });
  useEffect(() => {
    const source = new EventSource("stream");
    source.onmessage = ({ data }: MessageEvent<string>) => {
      const message = JSON.parse(data) as FeedMessage;
      setStream(({ state }) => {
        if (message.kind === "problem") return { state, problem: message.message };
        if (message.kind === "state") return { state: message.state, problem: undefined };
        return { state: state && applyChange(state, message.change), problem: undefined };
      });
    };
    source.onerror = () => {
      setStream(({ state }) => ({
        state,
        problem: "'weft ui' does not answer: is it still running?",
      }));
    };
    return () => source.close();
  }, []);
  return stream;
}
