/** Asks `weft ui` for one value. Rejects with a text that the page can show. */
export async function askServer<T>(path: string, signal: AbortSignal): Promise<T> {
  const [isOk, answer] = await fetch(path, { signal })
    .then(async (response) => [response.ok, (await response.json()) as unknown] as const)
    .catch(() => [false, { message: "'weft ui' does not answer." }] as const);
  if (!isOk) throw new Error((answer as { readonly message: string }).message);
  return answer as T;
}
