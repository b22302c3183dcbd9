/** What `weft trace` answers, with the command that does the same in a terminal. */
import { useEffect, useState } from "preact/hooks";

export interface TraceRequest {
  readonly client: string;
  readonly to: string;
  readonly port: number;
  readonly protocol: string;
}

export function PacketTrace({ request }: { readonly request: TraceRequest }) {
  const [text, setText] = useState("Asking the nodes' kernels…");
  const { client, to, port, protocol } = request;
  const option = protocol === "tcp" ? "" : ` --protocol ${protocol}`;
  useEffect(() => {
    const abort = new AbortController();
    const query = new URLSearchParams({ client, to, port: String(port), protocol });
    fetch(`trace?${query}`, abort)
      .then((response) => response.json())
      .then((answer: { readonly lines?: readonly string[]; readonly message?: string }) =>
        setText(answer.lines?.join("\n") ?? answer.message ?? ""),
      )
      .catch((error: unknown) => {
        if (!abort.signal.aborted) setText(String(error));
      });
    return () => abort.abort();
  }, [client, to, port, protocol]);
  return (
    <figure class="trace" aria-live="polite">
      <figcaption>
        <code>
          weft trace {client} {to}:{port}
          {option}
        </code>
      </figcaption>
      <pre>{text}</pre>
    </figure>
  );
}
