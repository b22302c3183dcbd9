/** This machine's HAProxy as the node's proxy. slow/proxy-releases.test.ts has Debian's other versions. */

import { before, describe } from "node:test";
import { whyNot } from "./datapath/lab.ts";
import { certificateCases } from "./proxy/certificate-cases.ts";
import { entranceCases } from "./proxy/entrance-cases.ts";
import { optionCases } from "./proxy/option-cases.ts";
import { overtakenCases } from "./proxy/overtaken-cases.ts";
import { processCases } from "./proxy/process-cases.ts";
import { enterEmptyNamespace } from "./proxy/proxy-host.ts";
import { requestCases } from "./proxy/request-cases.ts";
import { spellingCases } from "./proxy/spelling-cases.ts";
import { versionCases } from "./proxy/version-cases.ts";

describe("the proxy", { skip: whyNot() }, () => {
  before(enterEmptyNamespace);
  describe("requests", () => requestCases());
  describe("overtaken requests", () => overtakenCases());
  describe("versions", () => versionCases());
  describe("spellings", () => spellingCases());
  describe("certificates", () => certificateCases());
  describe("options", () => optionCases());
  describe("entrances", () => entranceCases());
  describe("processes", () => processCases());
});
