/** Lists and deletes this node's volumes for its leader. */
import { messageOf, UnavailableError } from "../../../base/errors.ts";
import type { Logger } from "../../../base/logger.ts";
import type { NamedVolume, TaskAccess } from "../../../shared/protocol/assignment.ts";
import type { ManagerFrame } from "../../../shared/protocol/gen/weft_pb.ts";

type Request = Extract<ManagerFrame["kind"], { readonly case: "listVolumes" | "deleteVolume" }>;

interface Components {
  readonly access?: TaskAccess | undefined;
  readonly log: Logger;
}

/** Answers one request, and never rejects. */
export async function answerAboutVolumes(
  { access, log }: Components,
  request: Request,
): Promise<{ question: number; volumes?: NamedVolume[]; err?: string }> {
  const { question } = request.value;
  try {
    if (access === undefined) throw new UnavailableError("this node takes no such request");
    if (request.case === "deleteVolume") {
      await access.volumes.deleteVolume(request.value.name);
      log.info("volume deleted for a manager's client", { volume: request.value.name });
      return { question };
    }
    const { stack, names } = request.value;
    const all = await access.volumes.namedVolumes();
    return { question, volumes: all.filter((it) => it.stack === stack || names.includes(it.name)) };
  } catch (error) {
    log.debug("a request about volumes has failed", { error });
    return { question, err: messageOf(error) };
  }
}
