/**
 * HAProxy's part of basic auth. Its own user lists cannot change at run time, lack htpasswd's default hash, and would stall
 * a thread for each bcrypt. So it asks the daemon, and remembers the accepted credentials. It never has a hash.
 */

import { has, LIMITING_FLAGS, mapFile } from "../haproxy-tables.ts";
import { luaScript } from "../lua/scripts.ts";

/** The daemon's socket for the checks, in HAProxy's root directory. */
export const CHECK_SOCKET = "passwords.sock";
/** The value of the map `locks` for a route without users. */
export const NO_USERS = "none";
/** htpasswd allows 255 bytes for a name, and for a password. Longer credentials get 401. */
export const TOKEN_LENGTH_MAX = 700;
/** Beyond this HAProxy forgets the oldest accepted credentials. */
const ACCEPTED_MAX = 20_000;
/** A request waits this long for a daemon that restarts or has many checks, and then gets 503. */
const CHECK_SECONDS = 30;
const RETRY_MS = 200;

export const ACCEPTED_TABLE = `backend accepted
  stick-table type binary len 32 size ${ACCEPTED_MAX} expire 24d`;

/** The rules that ask for a password. After a failure of the script there is no verdict, and the request gets 503. */
export function authRules(directory: string): string {
  const answer = "http-request return content-type text/plain status";
  const locked = "{ var(txn.list) -m found }";
  return `  http-request set-var(txn.list) var(txn.id),map(${mapFile(directory, "locks")})
  # A name with a certificate has been redirected. Without one, a browser would send the password in plain text.
  ${answer} 503 string "This page needs HTTPS, and its name has no certificate yet.\\n" if ${locked} ${has("tls")} { var(txn.scheme) -m str http }
  # Of two headers, the task might take its user from the unchecked one.
  http-request set-var(txn.key) req.fhdr(authorization),concat(/,txn.list),sha2 if ${locked} { req.fhdr_cnt(authorization) eq 1 }
  http-request set-var(txn.verdict) str(right) if { var(txn.key),in_table(accepted) }
  http-request lua.check-password if ${locked} !{ var(txn.verdict) -m found }
  ${answer} 401 string "This page needs a name and a password.\\n" hdr www-authenticate 'Basic realm="Restricted", charset="UTF-8"' if { var(txn.verdict) -m str wrong }
  ${answer} 503 string "The password cannot be checked.\\n" if ${locked} !{ var(txn.verdict) -m str right }
  http-request track-sc1 var(txn.key) table accepted
`;
}

export function authScript(directory: string): string {
  return luaScript("auth", {
    LOCKS_MAP: mapFile(directory, "locks"),
    ROUTES_MAP: mapFile(directory, "routes"),
    SERVICES_MAP: mapFile(directory, "services"),
    LIMITS: LIMITING_FLAGS.join(""),
    NO_USERS,
    CHECK_SOCKET,
    CHECK_SECONDS,
    RETRY_MS,
    TOKEN_LENGTH_MAX,
  });
}
