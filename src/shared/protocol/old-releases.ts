/** Only neighbouring releases work together. An older one gets no session, and nothing takes over its running host. */
import { ConflictError, NotImplementedError } from "../../base/errors.ts";

const PREVIOUS = "0.9.0";

/** Whether the version of a node, a manager or a keeper is too old. An empty one counts as old. */
export function isOldRelease(version: string): boolean {
  const rank = (text: string) => {
    const [major = 0, minor = 0] = text.split(".").map(Number);
    return major * 1_000 + minor;
  };
  return rank(version) < rank(PREVIOUS);
}

/** Throws if the other side of a session has reported an old version. */
export function refuseOldRelease(other: "node" | "manager", reported: string): void {
  if (!isOldRelease(reported)) return;
  const self = other === "node" ? "manager" : "node";
  throw new NotImplementedError(
    `the ${other} runs a release before ${PREVIOUS}, which does not work with this ${self}: upgrade the ${other}. ` +
      `A rolling upgrade goes through each release, so through ${PREVIOUS}`,
  );
}

export const OLD_HOST = {
  problem: `this host still has the keeper and the kernel's rules of a release before ${PREVIOUS}`,
  fix: `reboot it to complete the upgrade. To keep its tasks running instead, install Weft ${PREVIOUS} first`,
} as const;

/**
 * Throws for the version of an old keeper. The keeper outlives its daemon, as the kernel's rules and the proxy do. So it
 * shows which release has made those.
 */
export function refuseOldHost(keeperVersion: string): void {
  if (isOldRelease(keeperVersion)) throw new ConflictError(`${OLD_HOST.problem}: ${OLD_HOST.fix}`);
}
