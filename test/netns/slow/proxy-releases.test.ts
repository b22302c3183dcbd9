/** The proxy with the HAProxy of each supported Debian release. */

import { before, describe } from "node:test";
import { releaseUnavailable, rootOf } from "../../../src/lab/releases.ts";
import { whyNot } from "../datapath/lab.ts";
import { certificateCases } from "../proxy/certificate-cases.ts";
import { entranceCases } from "../proxy/entrance-cases.ts";
import { optionCases } from "../proxy/option-cases.ts";
import { overtakenCases } from "../proxy/overtaken-cases.ts";
import { processCases } from "../proxy/process-cases.ts";
import { enterEmptyNamespace } from "../proxy/proxy-host.ts";
import { requestCases } from "../proxy/request-cases.ts";
import { slowCases } from "../proxy/slow-cases.ts";
import { spellingCases } from "../proxy/spelling-cases.ts";
import { versionCases } from "../proxy/version-cases.ts";

const roots = [];
for (const release of ["bookworm", "trixie"] as const) {
  const skip = whyNot() || (await releaseUnavailable(release));
  // A build needs the machine's network.
  const root = skip ? undefined : await rootOf(release);
  roots.push({ release, skip, root });
}
for (const { release, skip, root } of roots) {
  describe(`the proxy of ${release}`, { skip: skip ?? false }, () => {
    before(enterEmptyNamespace);
    describe("limits, size and clients", () => slowCases(root));
    // ../proxy.test.ts runs the other cases with this machine's own release.
    if (root === undefined) return;
    describe("requests", () => requestCases(root));
    describe("overtaken requests", () => overtakenCases(root));
    describe("versions", () => versionCases(root));
    describe("spellings", () => spellingCases(root));
    describe("certificates", () => certificateCases(root));
    describe("options", () => optionCases(root));
    describe("entrances", () => entranceCases(root));
    describe("processes", () => processCases(root));
  });
}
