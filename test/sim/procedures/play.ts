/** Types one procedure in a new cluster. Afterwards each service has to run with its rows, and to pass `weft why`. */
import assert from "node:assert/strict";
import { messageOf } from "../../../src/base/errors.ts";
import { EXIT, exitStatusOf } from "../../../src/commands/cli/reports/why-text.ts";
import type { WhyAnswer } from "../../../src/daemon/api/weft/reports/why-answer.ts";
import type { VolumeChoiceAnswer } from "../../../src/daemon/api/weft/volumes/volumes-answer.ts";
import type { VolumePolicy } from "../../../src/shared/cluster/objects.ts";
import { type Outcome, simulate } from "../cluster/run.ts";
import { Operator } from "./operator.ts";
import type { Needed, Procedure } from "./table.ts";

/** Longer than the failover time, so that a wait or a warning that comes late is seen. */
const SETTLE_MS = 45_000;

export function play({ type, needs }: Procedure, policy: VolumePolicy): Promise<Outcome> {
  return simulate({ seed: 1, size: { nodes: 3, managers: 1 }, checks: [] }, async (stage) => {
    const operator = new Operator(stage);
    if (policy === "leave") await operator.ask("POST", "/weft/volumes/policy?name=leave");
    await operator.wait();
    void operator.keepWriting();
    if (needs === undefined) await type(operator);
    else await typeFirstCommand(operator, needs, await adviceAfter(operator, type, needs));
    await assertWorks(operator);
    await operator.wait(SETTLE_MS);
    await assertWorks(operator);
  });
}

async function assertWorks(operator: Operator): Promise<void> {
  for (const { name, replicas = 1, on } of operator.services.values()) {
    const { status, text } = await why(operator, name);
    const allowed = on === undefined ? (await operator.ask<[]>("GET", "/nodes")).length : 1;
    const wanted = replicas === "global" ? allowed : replicas;
    assert.equal(operator.programsOf(name).length, wanted, `${name} waits: ${text}`);
    assert.equal(status, EXIT.well, `'weft why ${name}' fails: ${text}`);
  }
}

async function adviceAfter(
  operator: Operator,
  type: Procedure["type"],
  { service }: Needed,
): Promise<string> {
  if (service === undefined)
    return await type(operator).then(() => assert.fail("no command has failed"), messageOf);
  await type(operator);
  await operator.wait(SETTLE_MS);
  const { status, fixes } = await why(operator, service);
  assert.equal(status, EXIT.wrong);
  return fixes;
}

async function typeFirstCommand(operator: Operator, needs: Needed, advice: string): Promise<void> {
  const [, command = ""] = /'((?:weft|docker) [^']+)'/.exec(advice) ?? [];
  assert.equal(command, needs.command, advice);
  await needs.first?.(operator);
  assert.match(await run(operator, command), needs.confirmation);
  if (needs.givesUp !== undefined) operator.giveUp(needs.givesUp);
  await operator.wait();
  await needs.rest?.(operator);
}

async function why(operator: Operator, name: string) {
  const answer = await operator.ask<WhyAnswer>("GET", `/weft/why?name=${name}`);
  const causes = answer.Services.flatMap(({ Causes }) => Causes);
  const text = causes.map(({ Problem, Fix }) => `${Problem}. ${Fix}`).join(" | ");
  return { status: exitStatusOf(answer), text, fixes: causes.map(({ Fix }) => Fix).join(" ") };
}

/** Resolves with the command's output. */
async function run(operator: Operator, command: string): Promise<string> {
  const words = command.split(" ");
  const last = words.at(-1) ?? "";
  if (command.startsWith("docker node update --availability active ")) {
    await operator.setAvailability(last, "active");
    return last;
  }
  if (command.startsWith("docker service update --label-add ")) {
    await operator.addLabel(last, words[4] ?? "");
    return last;
  }
  assert.match(command, /^weft volume (forget|return) /);
  const path = `/weft/volumes/${words[2]}?volume=${words[3]}&node=${last}`;
  return (await operator.ask<VolumeChoiceAnswer>("POST", path)).Message ?? "";
}
