/** Reads the advice of `weft why`, and follows it as a user would. */
import assert from "node:assert/strict";
import type {
  WhyAnswer,
  WhyCause,
  WhyService,
} from "../../../src/daemon/api/weft/reports/why-answer.ts";
import { REPOSITORY } from "../../../src/lab/directories.ts";
import { until } from "../../../src/lab/until.ts";
import { get } from "../get.ts";
import type { Swarm } from "../swarm.ts";
import { CREATE, type Mistake, PLACEHOLDERS, WORKS } from "./mistakes.ts";

type Advice = Pick<WhyCause, "Problem" | "Fix">;

export const PATIENTLY = { timeoutMs: 240_000, intervalMs: 2_000 };

export function shell(swarm: Swarm, command: string, host = swarm.manager): Promise<string> {
  const env = `export DOCKER_HOST=unix:///run/weft.sock PATH=${REPOSITORY}/bin:$PATH IPV6=${host.ipv6}`;
  return host.execOk(["sh", "-ec", `${env}; ${command}`], { timeoutMs: PATIENTLY.timeoutMs });
}

export async function ask({ manager }: Swarm, query = ""): Promise<WhyAnswer> {
  return (await get(manager.weftSocket, `/weft/why${query}`)) as WhyAnswer;
}

/** Waits until the service's state passes the test. */
export function stateOf(
  swarm: Swarm,
  name: string,
  test: (found: WhyService) => boolean,
  request?: string,
): Promise<WhyService> {
  const look = async () => {
    if (request !== undefined) await shell(swarm, `${request} || :`);
    const [found] = (await ask(swarm, `?service=${name}`)).Services;
    assert.ok(found && test(found), JSON.stringify(found));
    return found;
  };
  return until(look, { what: `the state of ${name}`, ...PATIENTLY });
}

/** Runs the commands of the fix as they are printed, on the node that it names. */
export async function follow(swarm: Swarm, { Fix }: Advice): Promise<void> {
  const host = swarm.hosts.find(({ name }) => Fix.startsWith(`On ${name},`));
  const commands = Array.from(Fix.matchAll(/ '([^']+)'/g), ([, command = ""]) => command);
  assert.notDeepEqual(commands, [], Fix);
  for (const command of commands) {
    const filled = command.replace("FILE", PLACEHOLDERS.FILE).replace("VALUE", PLACEHOLDERS.VALUE);
    // The CLI's progress bars would cost more than the test.
    await shell(swarm, filled.replace("service update", "$& --detach"), host);
  }
}

/** Makes the mistake, follows the advice of the first cause, and waits until the service works. */
export async function recover(swarm: Swarm, name: string, mistake: Mistake): Promise<void> {
  const { before = ":", options, after, says, byHand, request, proof = request } = mistake;
  await shell(swarm, `${before}; ${CREATE} --name ${name} ${options}`);
  if (after !== undefined) await swarm.converged(name).then(() => shell(swarm, after));
  const adviceIn = ({ Causes, Advice = {} }: WhyService): Advice | undefined => {
    const remarks = Object.entries(Advice).map(([Problem, Fix]) => ({ Problem, Fix }));
    const [first] = mistake.isRemark ? remarks : Causes;
    return says.test(`${first?.Problem}\n${first?.Fix}`) ? first : undefined;
  };
  const advice = adviceIn(
    await stateOf(swarm, name, (found) => !!adviceIn(found), request),
  ) as Advice;
  if (process.env["WHY_PRINT"] === "1")
    process.stdout.write(`${name}: ${JSON.stringify(advice, ["Problem", "Fix"])}\n`);
  if (byHand === undefined) await follow(swarm, advice);
  else await shell(swarm, `docker service update -d ${byHand} ${name}`);
  await stateOf(
    swarm,
    name,
    (found) => ["healthy", "complete"].includes(found.Condition) && !adviceIn(found),
  );
  const test = options.includes(WORKS) ? `docker service logs ${name} 2>&1 | grep ${WORKS}` : proof;
  if (test !== undefined)
    await until(() => shell(swarm, test).then(() => true), { what: test, ...PATIENTLY });
  await swarm.docker("service", "rm", name);
}
