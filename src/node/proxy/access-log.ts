/** One line for each request in the journal: the Combined Log Format, then the host and the milliseconds. */
import { linkSync, realpathSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { messageOf } from "../../base/errors.ts";
import { rootDirectory } from "./haproxy-tables.ts";
import type { ProxyProblem } from "./proxy.ts";

const JOURNAL_SOCKET = "/run/systemd/journal/dev-log";
const SOCKET = "journal.sock";
/** Longer texts are cut, so that a client cannot push the status out of the line. */
const BYTES_MAX = { target: 2_048, other: 256, line: 12_288 } as const;

/** `client` is a sample of HAProxy. */
export function accessLogRules(client: string): string {
  const keep = (name: string, sample: string, bytes: number = BYTES_MAX.other) =>
    String.raw`http-request set-var(txn.log_${name}) '${sample},bytes(0,${bytes}),regsub(\x22,%22,g),regsub("[^ -~]|\x5c",?,g)'`;
  // journald limits a unit's rate for each priority. At "info", requests could suppress the daemon's log of changes.
  return `  log /${SOCKET} len ${BYTES_MAX.line} local0 debug debug
  log-tag weft-access
  log-format '%[${client}] - %[var(txn.log_user)] [%trg] "%HM %[var(txn.log_target)] %HV" %ST %B "%[var(txn.log_referer)]" "%[var(txn.log_agent)]" "%[var(txn.log_host)]" %Ta'
  error-log-format '%ci - - [%T] "-" 400 0 "-" "-" "-" 0'
  option dontlognull
  # CrowdSec 1.4 skips a line whose user has other characters.
  ${keep("user", 'http_auth_user,bytes(0,64),regsub("[^a-zA-Z.@+-]",_,g)')}
  ${keep("target", "pathq", BYTES_MAX.target)}
  ${keep("referer", "req.fhdr(referer)")}
  ${keep("agent", "req.fhdr(user-agent)")}
  ${keep("host", "req.fhdr(host)")}
`;
}

/** HAProxy's root directory gets a hard link. systemd keeps the socket when journald restarts. */
export function linkJournal(directory: string, journal = JOURNAL_SOCKET): readonly ProxyProblem[] {
  const path = join(rootDirectory(directory), SOCKET);
  try {
    rmSync(`${path}.new`, { force: true });
    linkSync(realpathSync(journal), `${path}.new`);
    renameSync(`${path}.new`, path);
    return [];
  } catch (error) {
    return [{ kind: "access-log", message: messageOf(error) }];
  }
}
