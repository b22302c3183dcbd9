/** `/weft/backup`: the whole cluster as one file, for `weft restore`. Weft's own path. */
import { pipeline } from "node:stream/promises";
import { type ApiCall, boolParam } from "../../request/call.ts";
import { requireManager } from "../../request/manager.ts";

export async function getBackup({ context, query, response }: ApiCall): Promise<undefined> {
  const { backend } = context;
  // A manager whose store is not open has its files.
  if (!backend.status().controlAvailable) requireManager(context);
  await backend.backup({
    allowsOutdated: boolParam(query, "allowOutdated"),
    send: async (archive, isCurrent) => {
      const headers = { "Content-Type": "application/gzip", "Weft-Current": String(isCurrent) };
      response.writeHead(200, headers);
      await pipeline(archive, response);
    },
  });
  return undefined;
}
