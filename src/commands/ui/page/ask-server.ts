/** The page's requests for single values. */
import { useEffect, useState } from "preact/hooks";

const REPEAT_MS = 3_000;
/** After this time without an answer, a repeated request fails and its last answer leaves the page. */
const REPEATED_MS_MAX = 8_000;

/** Asks `weft ui` for one value. Rejects with a text that the page can show. */
export async function askServer<T>(path: string, signal: AbortSignal): Promise<T> {
  const [isOk, answer] = await fetch(path, { signal })
    .then(async (response) => [response.ok, (await response.json()) as unknown] as const)
    .catch(() => [false, { message: "No answer arrives." }] as const);
  if (!isOk) throw new Error((answer as { readonly message: string }).message);
  return answer as T;
}

/** The same for a value that the page shows as current. */
export function askInTime<T>(path: string, signal: AbortSignal): Promise<T> {
  return askServer(path, AbortSignal.any([signal, AbortSignal.timeout(REPEATED_MS_MAX)]));
}

/** Asks again and again while the component is shown. */
export function useAnswer<T>(path: string) {
  const [result, setResult] = useState<{ readonly answer?: T; readonly problem?: string }>({});
  useEffect(() => {
    let timer: ReturnType<typeof setTimeout>;
    const abort = new AbortController();
    const poll = async () => {
      const next = await askInTime<T>(path, abort.signal).then(
        (answer) => ({ answer }),
        (error: unknown) => ({ problem: (error as Error).message }),
      );
      if (abort.signal.aborted) return;
      setResult(next);
      timer = setTimeout(() => void poll(), REPEAT_MS);
    };
    void poll();
    return () => {
      abort.abort();
      clearTimeout(timer);
    };
  }, [path]);
  return result;
}
