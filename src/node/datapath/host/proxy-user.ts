/** The user as which the proxy connects to tasks. */
import { readFile } from "node:fs/promises";
import { PROXY_USER } from "../../../shared/mesh/kernel-names.ts";

const ENTRY = new RegExp(`^${PROXY_USER}:[^:]*:(\\d+):`, "m");

/** Undefined until HAProxy's package has added the user. No proxy runs without it. */
export async function readProxyUID(): Promise<number | undefined> {
  const uid = ENTRY.exec(await readFile("/etc/passwd", "utf8").catch(() => ""))?.[1];
  return uid === undefined ? undefined : Number(uid);
}
