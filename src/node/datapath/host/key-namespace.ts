/** Creates and removes the network namespace of encrypted tunnels. */

import { statfsSync } from "node:fs";
import { SystemError } from "../../../base/errors.ts";
import { runTool } from "../../../kernel/system/run.ts";
import { KEY_NAMESPACE, keyNamespacePath } from "../desired/encrypted-underlay.ts";

/** The type of a namespace's file (linux/magic.h). */
const NSFS_MAGIC = 0x6e736673;

/** Creates the namespace if it is missing. It stays until the next boot, or until Weft's state is reset. */
export async function ensureKeyNamespace(): Promise<void> {
  if (hasKeyNamespace()) return;
  const add = () => runTool("ip", ["netns", "add", KEY_NAMESPACE]);
  const first = await add();
  // Another part of the daemon may have created it at the same moment.
  if (first.status === 0 || hasKeyNamespace()) return;
  await removeKeyNamespace();
  const { status, stderr } = await add();
  if (status === 0 || hasKeyNamespace()) return;
  throw new SystemError(`cannot create the network namespace ${KEY_NAMESPACE}: ${stderr.trim()}`);
}

/** Its devices disappear with it. */
export async function removeKeyNamespace(): Promise<void> {
  await runTool("ip", ["netns", "delete", KEY_NAMESPACE]);
}

/** An `ip netns add` that was killed leaves an ordinary file, which is no namespace. */
export function hasKeyNamespace(): boolean {
  try {
    return statfsSync(keyNamespacePath()).type === NSFS_MAGIC;
  } catch {
    return false;
  }
}
