/** The skips that CI and the release checks accept. Any other one fails them, because a failed download must not turn a test off. */

/** Each key is the reason that a test gives. Its value says why the run can do without that test. */
const ALLOWED: Readonly<Record<string, string>> = {
  "this kernel has no WireGuard": "`make release-check` runs these tests",
  "this kernel has no SCTP": "`make release-check` runs these tests",
  "this kernel has WireGuard": "the test is about kernels without it",
  "this pebble has no renewal information": "Debian 12's is too old. http-issuer.test.ts covers it",
  "the host lacks a capability, so docker run --privileged fails too":
    "a container cannot grant all capabilities",
  "the test uses this machine's libssl": "it runs with this machine's own release",
  "Docker's CLI needs Engine 23.0 for cluster volumes": "the same test runs on Debian 13",
};

/** .ci/run and the release checks set the variable. A contributor's machine may lack any tool. */
export function isForbiddenSkip(reason: string): boolean {
  return process.env["WEFT_STRICT_SKIPS"] === "1" && !Object.hasOwn(ALLOWED, reason);
}

type Mark = string | boolean | undefined;

/** Undefined for a test that counts. A test with `todo` does not, because it may fail. */
export function skipReasonOf(test: {
  readonly skip?: Mark;
  readonly todo?: Mark;
}): string | undefined {
  const mark = [test.skip, test.todo].find((one) => one !== undefined && one !== false);
  return mark === true || mark === "" ? "no reason given" : mark;
}
