/**
 * Loaded before the tests of the source. It gives fast-check the same values in each run, so that only a change can break a test.
 * `SEED=17` gives other values, and so does each run of `node --test`.
 */
import * as fc from "fast-check";

fc.configureGlobal({ seed: Number(process.env["SEED"] ?? 1) });
