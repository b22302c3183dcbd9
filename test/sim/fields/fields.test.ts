/** The simulated platform must be in place before the product is loaded. */
import "../cluster/platform/install.ts";

await import("./fields.cases.ts");
