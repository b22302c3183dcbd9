/**
 * Lets Node.js run Weft's sources below node_modules, where it does not strip types by itself. `npm install` of a git
 * address brings the sources alone; `npm pack` compiles them.
 */
import { readFileSync } from "node:fs";
import { registerHooks, stripTypeScriptTypes } from "node:module";
import { fileURLToPath } from "node:url";

/** npm ignores the `overrides` of a package that it installs. acme-client then gets a second copy, with which it cannot sign. */
const OVERRIDDEN = "@peculiar/x509";
const ownCopy = import.meta.resolve(OVERRIDDEN);

registerHooks({
  resolve(specifier, context, nextResolve) {
    if (specifier === OVERRIDDEN) return { url: ownCopy, shortCircuit: true };
    return nextResolve(specifier, context);
  },
  load(url, context, nextLoad) {
    if (!url.endsWith(".ts")) return nextLoad(url, context);
    const source = stripTypeScriptTypes(readFileSync(fileURLToPath(url), "utf8"));
    return { format: "module", shortCircuit: true, source };
  },
});
