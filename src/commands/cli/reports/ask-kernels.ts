/** Asks for `/weft/mesh` or `/weft/trace`, which only this node's kernel can answer while no manager does. */

import { messageOf, NotFoundError } from "../../../base/errors.ts";
import { askDaemon } from "../ask-daemon.ts";
import { UsageError } from "../usage-error.ts";
import { warnOnce } from "../warn-once.ts";

export async function askKernels(
  host: string | undefined,
  path: string,
  query: URLSearchParams,
): Promise<unknown> {
  try {
    return await askDaemon(host, `${path}?${query.toString()}`);
  } catch (error) {
    if (isAboutTheRequest(error)) throw error;
    const local = new URLSearchParams([...query, ["local", "true"]]);
    try {
      const answer = await askDaemon(host, `${path}?${local.toString()}`);
      warnOnce(messageOf(error));
      return answer;
    } catch (localError) {
      if (!isAboutTheRequest(localError)) throw error;
      warnOnce(messageOf(error));
      throw localError;
    }
  }
}

function isAboutTheRequest(error: unknown): boolean {
  return error instanceof UsageError || error instanceof NotFoundError;
}
