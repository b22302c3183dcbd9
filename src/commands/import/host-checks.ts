/** Checks a host before it leaves its old Swarm. If it could not join Weft afterwards, it would be in no cluster. */

import { ConflictError, messageOf, UnavailableError } from "../../base/errors.ts";
import type { Logger } from "../../base/logger.ts";
import { fetchRootCertificate } from "../../shared/certificates/client.ts";
import { findingsOf } from "../doctor/checks.ts";
import type { HostFacts } from "../doctor/facts.ts";
import type { Finding } from "../doctor/finding.ts";
import { probeHost } from "../doctor/probe.ts";
import type { AskDaemon } from "../doctor/probe-daemon.ts";

const MANAGER_MS_MAX = 10_000;

export interface HostChecksInit {
  readonly engineSocket: string;
  readonly askDaemon: AskDaemon;
  readonly log: Logger;
  /** `address:port` of a manager in the Weft cluster. */
  readonly manager: string;
  readonly token: string;
}

/** Throws when Weft could not work on this host, or could not reach its cluster. */
export async function checkHost(init: HostChecksInit): Promise<void> {
  const problems = problemsBeforeMove(await probeHost(init));
  if (problems.length > 0) {
    const texts = problems.map(({ about, found, cure }) => `${about}: ${found}. ${cure ?? ""}`);
    throw new ConflictError(
      `this host is not ready, so it stays where it is:\n${texts.join("\n")}`,
    );
  }
  try {
    const { manager: addr, token } = init;
    await fetchRootCertificate({ addr, token, deadlineMs: MANAGER_MS_MAX });
  } catch (error) {
    throw new UnavailableError(
      `this host could not join ${init.manager}, so it stays where it is: ${messageOf(error)}`,
      { cause: error },
    );
  }
}

/**
 * The problems that remain without the old Swarm. Ports in use are ignored, because the Swarm uses the same ones as
 * Weft.
 */
export function problemsBeforeMove(facts: HostFacts): readonly Finding[] {
  const { engine, ...rest } = facts;
  const left = engine === undefined ? engine : { ...engine, swarm: "inactive" };
  return findingsOf({ ...rest, engine: left, takenPorts: [] }).filter(
    ({ level }) => level === "fail",
  );
}
