/**
 * Port 443 while there is a default service. A frontend without TLS reads each connection's server name. The names with a
 * certificate go on to this proxy's own TLS, through a socket that no other user can reach.
 */
import { join } from "node:path";
import { has, isListed, type MapName, mapFile, PASSED, rootDirectory } from "./haproxy-tables.ts";
import { luaScript } from "./lua/scripts.ts";

/** The frontend that ends TLS, if the frontend `https` does not. */
export const DECRYPTING = "decrypting";
const SOCKET = "tls.sock";
/** A ClientHello in more TLS records counts as one without a name. */
const RECORDS_MAX = 64;

/** Every process with port 443 listens here, because its predecessor may still pass connections on. */
export function ownTLSAddress(directory: string): string {
  return `${join(rootDirectory(directory), SOCKET)} user haproxy mode 600 accept-proxy`;
}

export function passThroughRules(directory: string): string {
  const map = (name: MapName) => mapFile(directory, name);
  const rule = "tcp-request content";
  return `  mode tcp
  tcp-request inspect-delay 30s
  ${rule} reject unless { req.ssl_hello_type 1 }
  ${rule} set-var(txn.name) dst
  # A ClientHello is split if it is longer than its first record.
  ${rule} set-var(txn.record) req.payload(3,2),hex,hex2i
  acl split req.payload(6,3),hex,hex2i,add(4),sub(txn.record) -m int gt 0
  ${rule} lua.read-split-hello if split
  ${rule} set-var(txn.name) req.ssl_sni,rtrim(.),lower if !split { req.ssl_sni -m found }
  ${rule} set-var(txn.parent) var(txn.name),field(2,.,0)
  ${rule} accept if { var(txn.name),map(${map("secured")}) -m found } || { str(*.),concat(,txn.parent),map(${map("secured")}) -m found }
  ${rule} set-var(txn.index) str(https),map(${map("defaults")})
  ${rule} set-var(txn.flags) var(txn.index),map(${map("services")}),field(2,|)
  ${rule} set-var(txn.ip) dst,hex
  ${rule} reject if ${has("bound")} !${isListed(map("bound"))}
  ${rule} set-var(txn.ip) src,hex
  ${rule} reject if ${has("allow")} !${isListed(map("allowed"))}
  ${rule} lua.await-task if ${has("waiting")}
  use_backend ${PASSED} if { var(txn.index) -m found }
  default_backend own
backend own
  mode tcp
  timeout connect 2s
  timeout server 1h
  timeout tunnel 24h
  server tls unix@/${SOCKET} send-proxy-v2
`;
}

export function splitHelloScript(): string {
  return luaScript("split-hello", { RECORDS_MAX });
}
