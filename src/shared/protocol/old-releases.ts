/** Only neighbouring releases work together. Managers and nodes refuse a session with an older one. */
import { NotImplementedError } from "../../base/errors.ts";

/** The releases by the version that they report. 0.1.0 reports none, and 0.2.0 calls itself 0.1.0. */
const OLD_RELEASES = new Map([
  ["", "0.1.0"],
  ["0.1.0", "0.2.0"],
  ["0.3.0", "0.3.0"],
  ["0.4.0", "0.4.0"],
  ["0.5.0", "0.5.0"],
  ["0.6.0", "0.6.0"],
  ["0.7.0", "0.7.0"],
]);

/** Throws if the other side, which has reported this version, is older than 0.8.0. */
export function refuseOldRelease(other: "node" | "manager", reported: string): void {
  const release = OLD_RELEASES.get(reported);
  if (release === undefined) return;
  const self = other === "node" ? "manager" : "node";
  throw new NotImplementedError(
    `the ${other} runs Weft ${release}, which does not work with this ${self}: upgrade the ${other}. ` +
      "A rolling upgrade goes through each release, so through 0.8.0",
  );
}
