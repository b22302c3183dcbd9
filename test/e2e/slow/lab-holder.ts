/** Creates a lab with a paused container and prints its marks, then waits to be killed: `node lab-holder.ts`. */
import { setTimeout as pause } from "node:timers/promises";
import { Lab } from "../../../src/lab/lab.ts";
import { marksOf } from "./lab-traces.ts";

const lab = await Lab.create({ hosts: 1, clients: 1, images: ["busybox"] });
await lab.host(1).engineOk(["run", "-d", "--name=paused", "busybox", "sleep", "1000"]);
await lab.host(1).engineOk(["pause", "paused"]);
process.stdout.write(`${JSON.stringify(marksOf(lab))}\n`);
await pause(600_000);
