/** Tests the kernel and its tools in a network namespace that ends with the test. The host's own does not change. */
import { spawn } from "node:child_process";
import { text } from "node:stream/consumers";
import { messageOf, SystemError } from "../../base/errors.ts";
import { readSysctl } from "../../kernel/system/sysctl.ts";
import { disableIPv6, loadOffload, tryMesh } from "../../node/datapath/index.ts";
import type { KernelFacts } from "./facts.ts";

export async function probeKernel(): Promise<KernelFacts> {
  const hasIPv6 = readSysctl(disableIPv6("all")) === "0";
  const mesh = await inEmptyNamespace((namespace) => tryMesh(namespace, hasIPv6)).then(
    ({ problems, minorEffects }) => ({ problems, minorEffects }),
    (error: unknown) => ({ problems: [messageOf(error)], minorEffects: [] }),
  );
  // Loading makes the kernel verify the whole program. It is attached to no link and ends with this process.
  const offloadProblem = await loadOffload().then(() => undefined, messageOf);
  return { ...mesh, offloadProblem };
}

/** `cat` holds the namespace until its input ends, also if this process is killed. Its echo shows that the namespace exists. */
async function inEmptyNamespace<T>(work: (namespace: string) => Promise<T>): Promise<T> {
  const holder = spawn("unshare", ["--net", "cat"]);
  try {
    await new Promise((resolve, reject) => {
      const refuse = (why: string) =>
        reject(new SystemError(`cannot make a network namespace: ${why.trim()}`));
      holder.once("error", ({ message }) => refuse(message));
      void text(holder.stderr).then((why) => why === "" || refuse(why));
      holder.once("close", (status) => refuse(`unshare ended with status ${status}`));
      holder.stdout.once("data", resolve);
      holder.stdin.on("error", () => {}).write("\n");
    });
    return await work(`/proc/${holder.pid}/ns/net`);
  } finally {
    holder.stdin.end();
  }
}
