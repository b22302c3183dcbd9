/** What `weft trace` answers, with the command that does the same in a terminal. */

import { useEffect, useState } from "preact/hooks";
import { commandLine } from "../../../base/text/shell-command.ts";
import { askServer } from "./ask-server.ts";

export interface TraceRequest {
  readonly client: string;
  readonly to: string;
  readonly port: number;
  readonly protocol: string;
}

export function PacketTrace({ request }: { readonly request: TraceRequest }) {
  const [text, setText] = useState("Asking the nodes' kernels…");
  const { client, to, port, protocol } = request;
  const option = protocol === "tcp" ? [] : ["--protocol", protocol];
  useEffect(() => {
    const abort = new AbortController();
    const query = new URLSearchParams({ client, to, port: String(port), protocol });
    askServer<{ readonly lines: readonly string[] }>(`trace?${query}`, abort.signal).then(
      ({ lines }) => setText(lines.join("\n")),
      ({ message }: Error) => setText(message),
    );
    return () => abort.abort();
  }, [client, to, port, protocol]);
  return (
    <figure class="trace" aria-live="polite">
      <figcaption>
        <code>{commandLine("weft", "trace", client, `${to}:${port}`, ...option)}</code>
      </figcaption>
      <pre>{text}</pre>
    </figure>
  );
}
