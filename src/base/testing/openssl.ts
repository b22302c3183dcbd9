/** Some tests compare Weft with OpenSSL's command, which small containers lack. */
import { spawnSync } from "node:child_process";

/** The options of such a test. */
export const NEEDS_OPENSSL = {
  skip: spawnSync("openssl", ["version"]).error !== undefined && "openssl is not installed",
};
