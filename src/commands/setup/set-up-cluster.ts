/** The course of `weft setup`: survey the hosts, plan, take the steps, and ask the doctor. */

import { assert } from "../../base/assert.ts";
import { ConflictError, messageOf, UnavailableError } from "../../base/errors.ts";
import { withoutRpcWords } from "../../base/text/rpc-words.ts";
import type { Finding } from "../doctor/finding.ts";
import { CLUSTER_PORTS, openingAdvice } from "./closed-ports.ts";
import { lastLines, type UserMachine } from "./last-lines.ts";
import type { PackageSource } from "./packages.ts";
import { hasPackage, type Plan, planSetup, type Step, type Wishes } from "./plan.ts";
import type { RemoteHost } from "./remote-host.ts";
import { describeStep, takeStep, type Waiter } from "./steps.ts";
import type { Survey } from "./survey.ts";

export interface Setup extends Wishes, PackageSource {
  readonly hosts: readonly RemoteHost[];
  readonly isDryRun: boolean;
  readonly machine: UserMachine;
  readonly waiter: Waiter;
  readonly print: (line: string) => void;
}

/** A node needs this time to find that a new peer's gossip does not arrive, or that the user has opened a port. */
const GOSSIP_MS = 15_000;
const REPEAT = "Correct this, and run the same command again. It continues where it has stopped.";

export async function setUpCluster(setup: Setup): Promise<void> {
  const { print } = setup;
  print("Checking the hosts");
  const surveys = await survey(setup.hosts);
  const plan = planSetup(surveys, setup);
  if ("refusals" in plan) throw refusal(plan.refusals);
  print(plan.steps.length === 0 ? "\nThe hosts need no change" : "\nPlan");
  for (const step of plan.steps) printFor(step.host, describeStep(step), setup);
  for (const remark of plan.remarks) print(`  ${remark}`);
  if (setup.isDryRun) return;
  if (plan.steps.length > 0) print("\nProgress");
  const needed = plan.steps.flatMap((step) =>
    "target" in step && !hasPackage(step.host, step.target) ? step.target : [],
  );
  await setup.provide?.(needed, (line) => print(`  ${line}`));
  await carryOut(plan, surveys, setup);
  print("\nTesting the hosts and the paths between them");
  await examine(plan, surveys, setup);
  print(`\n${lastLines(plan.manager, setup.machine)}`);
}

async function survey(hosts: readonly RemoteHost[]): Promise<readonly Survey[]> {
  const problems: string[] = [];
  const noteFor = (host: RemoteHost) => (error: unknown) => {
    problems.push(failureOf(host, error));
    return [];
  };
  // ssh may ask for a password or about a host's key, so the logins take turns.
  for (const host of hosts) await host.logIn().catch(noteFor(host));
  if (problems.length > 0) throw refusal(problems);
  const surveys = await Promise.all(hosts.map((host) => host.survey().catch(noteFor(host))));
  if (problems.length > 0) throw refusal(problems);
  return surveys.flat();
}

async function carryOut(plan: Plan, surveys: readonly Survey[], setup: Setup): Promise<void> {
  const manager = remoteOf(plan.manager, setup);
  const problems: string[] = [];
  const take = async (step: Step) => {
    const host = remoteOf(step.host, setup);
    const report = (progress: string) => printFor(host, progress, setup);
    report(describeStep(step));
    await takeStep(step, { host, manager, waiter: setup.waiter, report }).catch(
      (error: unknown) => {
        problems.push(failureOf(host, error));
        if (["join", "promote", "wait"].includes(step.kind))
          problems.push(openingAdvice(CLUSTER_PORTS, surveys, plan));
      },
    );
  };
  // New hosts serve no client yet, so they install at the same time.
  await Promise.all(plan.steps.filter(({ kind }) => kind === "install").map(take));
  for (const step of plan.steps)
    if (step.kind !== "install" && problems.length === 0) await take(step);
  if (problems.length > 0) throw new UnavailableError([...problems, REPEAT].join("\n"));
}

async function examine(plan: Plan, surveys: readonly Survey[], setup: Setup): Promise<void> {
  const { hosts, waiter } = setup;
  const isProblem = (finding: Finding) =>
    finding.level === "fail" || (finding.closedPorts ?? []).length > 0;
  const ask = (host: RemoteHost) =>
    host.doctor().catch((cause: unknown) => {
      throw new UnavailableError(failureOf(host, cause), { cause });
    });
  if (hosts.length > 1 || plan.manager.nodes.length > 1) await waiter.sleep(GOSSIP_MS);
  const results = await Promise.all(hosts.map(async (host) => ({ host, all: await ask(host) })));
  for (const { host, all } of results) {
    if (!all.some(isProblem)) printFor(host, "ok", setup);
    for (const { level, about, found, cure } of all)
      if (level !== "ok") printFor(host, `${level} ${about}: ${found}\n    → ${cure}`, setup);
  }
  const problems = results.flatMap(({ all }) => all.filter(isProblem));
  if (problems.length === 0) return;
  const ports = [...new Set(problems.flatMap(({ closedPorts = [] }) => closedPorts))];
  const advice = ports.length === 0 ? [] : [openingAdvice(ports, surveys, plan)];
  throw new UnavailableError(
    ["all hosts are in the cluster, but the doctor has found a problem.", ...advice, REPEAT].join(
      "\n",
    ),
  );
}

function remoteOf({ destination }: Survey, { hosts }: Setup): RemoteHost {
  const host = hosts.find((each) => each.destination === destination);
  assert(host !== undefined, `${destination} is none of the hosts`);
  return host;
}

function printFor(
  { destination }: Survey | RemoteHost,
  text: string,
  { hosts, print }: Setup,
): void {
  const width = Math.max(...hosts.map((host) => host.destination.length));
  print(`  ${destination.padEnd(width)}  ${text}`);
}

function failureOf({ destination }: RemoteHost, error: unknown): string {
  return `${destination}: ${withoutRpcWords(messageOf(error)).replaceAll("\n", "\n    ")}`;
}

function refusal(problems: readonly string[]): Error {
  return new ConflictError(["no host was changed.", ...problems].join("\n  "));
}
