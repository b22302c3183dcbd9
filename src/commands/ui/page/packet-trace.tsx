/** What `weft trace` answers, with the command that does the same in a terminal. */

import { useEffect, useRef, useState } from "preact/hooks";
import { commandLine } from "../../../base/text/shell-command.ts";
import { askServer } from "./ask-server.ts";
import { agoText, clockText } from "./format.ts";

export interface TraceRequest {
  readonly client: string;
  readonly to: string;
  readonly port: number;
  readonly protocol: string;
  /** The time of the click. */
  readonly at: number;
}

export interface PacketTraceProps {
  /** Each new object is traced, even if it equals the one before. */
  readonly request: TraceRequest;
  readonly now: number;
  readonly onClose: () => void;
}

const ASKING = "Asking the nodes' kernels…";

export function PacketTrace({ request, now, onClose }: PacketTraceProps) {
  const [answer, setAnswer] = useState<{ readonly to: TraceRequest; readonly text: string }>();
  const text = answer?.to === request ? answer.text : ASKING;
  const { client, to, port, protocol, at } = request;
  const option = protocol === "tcp" ? [] : ["--protocol", protocol];
  useEffect(() => {
    const abort = new AbortController();
    const setText = (text: string) => abort.signal.aborted || setAnswer({ to: request, text });
    const query = new URLSearchParams({ client, to, port: String(port), protocol });
    askServer<{ readonly lines: readonly string[] }>(`trace?${query}`, abort.signal).then(
      ({ lines }) => setText(lines.join("\n")),
      ({ message }: Error) => setText(message),
    );
    return () => abort.abort();
  }, [request]);
  const figure = useRef<HTMLElement>(null);
  useEffect(() => {
    figure.current?.scrollIntoView({ block: "nearest" });
  }, [text]);
  return (
    <figure ref={figure} class="trace">
      <figcaption>
        <code>{commandLine("weft", "trace", client, `${to}:${port}`, ...option)}</code>
        <time title={clockText(at)}>{agoText(at, now)} ago</time>
        <button type="button" class="button" aria-label="Close the trace" onClick={onClose}>
          ✕
        </button>
      </figcaption>
      <pre aria-live="polite">{text}</pre>
    </figure>
  );
}
