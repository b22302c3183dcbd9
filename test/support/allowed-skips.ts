/** The skips that CI accepts. Any other one fails it, because a failed download must not turn a test off. */

/** Each key is the reason that a test gives. Its value says why CI can do without that test. */
const ALLOWED: Readonly<Record<string, string>> = {
  "this kernel has no WireGuard": "`make kernel` runs these tests",
  "this kernel has no SCTP": "`make kernel` runs these tests",
  "this kernel has WireGuard": "the test is about kernels without it",
  "this pebble has no renewal information": "Debian 12's is too old. http-issuer.test.ts covers it",
  "the host lacks a capability, so docker run --privileged fails too":
    "a container cannot grant all capabilities",
  "the test uses this machine's libssl": "it runs with this machine's own release",
};

/** .ci/run sets the variable. A contributor's machine may lack any tool. */
export function isForbiddenSkip(reason: string): boolean {
  return process.env["WEFT_STRICT_SKIPS"] === "1" && !Object.hasOwn(ALLOWED, reason);
}
