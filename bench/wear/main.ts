/** `main.ts [--quick]`: the part "wear" for `make search`. It fails if a gauge grows. */
import { parseArgs } from "node:util";
import { createProgress } from "../progress.ts";
import { growingGauges, renderWear } from "./table.ts";
import { benchWear } from "./wear.ts";

const { values } = parseArgs({ options: { quick: { type: "boolean", default: false } } });
const report = await benchWear({ isQuick: values.quick }, createProgress(process.stderr));
const growing = growingGauges(report);
console.log(`${renderWear(report)}\ngrowing: ${growing.join("; ") || "nothing"}`);
process.exitCode = growing.length === 0 ? 0 : 1;
