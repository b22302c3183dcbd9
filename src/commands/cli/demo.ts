/** `weft demo` */
import { installation } from "../../base/installation.ts";
import type { Command } from "./command.ts";
import { requireKernelAccess } from "./kernel-access.ts";
import { UsageError } from "./usage-error.ts";

export const demoCommand: Command = {
  summary: "Run a demonstration cluster of three hosts on this machine",
  description: [
    "Starts three hosts in network namespaces of this machine, each with a Docker Engine and a Weft daemon. Forms a cluster, publishes a service, and shows that every host answers, even while a task and a daemon are killed.",
    "On a terminal the hosts stay up at the end until Ctrl-C. Everything is removed afterwards. Needs root.",
  ],
  exitStatuses: { 0: "every step succeeded", 1: "a step failed" },
  async run(words) {
    requireKernelAccess();
    if (words.length > 0) throw new UsageError(`unexpected argument '${words[0]}'`);
    if (installation.kind !== "checkout")
      throw new Error(
        "the demonstration needs a clone of Weft's repository: run 'make demo' there",
      );
    const { presentDemo } = await import("../../lab/demo/present.ts");
    return await presentDemo(process.stdout);
  },
};
