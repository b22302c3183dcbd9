/** Carries out the steps of a plan. A step ends when its host is healthy. */
import { UnavailableError } from "../../base/errors.ts";
import { type Package, releaseOf } from "./packages.ts";
import { hasPackage, isHealthy, quorumProblem, type Step } from "./plan.ts";
import type { RemoteHost } from "./remote-host.ts";
import type { Membership, Survey } from "./survey.ts";

export interface Waiter {
  monotonic(): number;
  sleep(delayMs: number): Promise<unknown>;
}

export interface StepContext {
  readonly host: RemoteHost;
  readonly manager: RemoteHost;
  readonly waiter: Waiter;
  readonly report: (progress: string) => void;
}

const POLL_MS = 1_000;
/** A step fails if its host is not healthy after this time. */
const HEALTHY_MS_MAX = 180_000;
/** The leader may not have noticed a restart yet, and a new daemon may end again. So a host has to stay healthy. */
const HEALTHY_MS_MIN = 3_000;
/** A new server updates itself after its first boot. The installation fails if that takes longer. */
const PACKAGE_LOCK_MS_MAX = 900_000;
const PACKAGE_LOCK_POLL_MS = 10_000;

export function describeStep(step: Step): string {
  switch (step.kind) {
    case "install":
    case "upgrade": {
      const { host, target } = step;
      if (hasPackage(host, target)) return `start the daemon of Weft ${target.version}`;
      if (host.installation === "complete")
        return `upgrade Weft from ${host.version} to ${target.version}`;
      return `install Weft ${target.version}${host.engine === "missing" ? " and Docker Engine" : ""}`;
    }
    case "socket":
      return "let Weft answer at Docker's socket";
    case "unlock":
      return "unlock the manager";
    case "wait":
      return "wait until the node is healthy";
    case "backup":
      return "back up the cluster";
    case "init":
      return `create the cluster at ${step.address}`;
    case "encryption":
      return step.choice === "on"
        ? "encrypt the traffic between the hosts: published ports, host names and new overlay networks"
        : "turn the encryption off for new networks";
    case "join":
      return `join as a ${step.role} at ${step.address}`;
    case "promote":
      return "become a manager";
  }
}

export async function takeStep(step: Step, context: StepContext): Promise<unknown> {
  const { host, manager } = context;
  switch (step.kind) {
    case "install":
      await install(step.host, step.target, context);
      return await answering(context);
    case "upgrade":
      return await upgrade(step.host, step.target, context);
    case "socket":
      return await host.switchSocket();
    case "unlock":
      await host.unlock(await manager.unlockKey());
      return await healthy(context);
    case "wait":
      return await healthy(context);
    case "backup":
      return context.report(await host.backUp());
    case "init":
      return await host.init(step.address);
    case "encryption":
      // A new manager first has to report that it can encrypt.
      await healthy(context);
      for (const line of await host.switchEncryption(step.choice)) context.report(line);
      return undefined;
    case "join": {
      // The join of an interrupted run may still be in progress.
      const own = await until(host, context.waiter, ({ state }) =>
        state === "pending"
          ? "an earlier join does not end. See 'journalctl -u weft' there"
          : undefined,
      );
      const { managerAddr } = await manager.membership();
      if (own.nodeID === "")
        await host.join(step.address, managerAddr, await manager.joinToken(step.role));
      return await healthy(context);
    }
    case "promote":
      await manager.promote((await host.membership()).nodeID);
      return await healthy(context);
  }
}

async function upgrade(survey: Survey, target: Package, context: StepContext): Promise<void> {
  const { host, manager } = context;
  let key = "";
  // A manager may have failed since the plan was made.
  await install(survey, target, context, async () => {
    const { hasAutolock } = await until(manager, context.waiter, ({ nodes }) =>
      nodes.length === 0 ? "the cluster has no leader" : quorumProblem(nodes, survey.nodeID),
    );
    if (hasAutolock) key = await manager.unlockKey();
  });
  if ((await answering(context)).state === "locked") await host.unlock(key);
  await healthy(context, releaseOf(target.version));
}

/** The package restarts the daemon. `beforeRestart` runs after the slow upload, and again after each wait. */
async function install(
  survey: Survey,
  target: Package,
  { host, waiter, report }: StepContext,
  beforeRestart?: () => Promise<void>,
): Promise<void> {
  const isInstalled = hasPackage(survey, target);
  if (survey.engine === "missing") await host.rotateLogs();
  if (!isInstalled) await host.upload(target);
  const deadline = waiter.monotonic() + PACKAGE_LOCK_MS_MAX;
  for (let attempt = 0; ; attempt++) {
    await beforeRestart?.();
    if (isInstalled || (await host.install(target))) break;
    if (waiter.monotonic() > deadline)
      throw new UnavailableError("another program keeps apt's lock. 'lslocks' names it");
    if (attempt === 0) report("wait for another program that has apt's lock");
    await waiter.sleep(PACKAGE_LOCK_POLL_MS);
  }
  await host.start();
}

function answering({ host, waiter }: StepContext): Promise<Membership> {
  return until(host, waiter, ({ state }) =>
    state === "" ? "'docker info' gets no answer from Weft. Run 'weft doctor' there" : undefined,
  );
}

/** The host itself is asked, so its answer also proves that it reaches the leader. */
function healthy({ host, waiter }: StepContext, release?: string): Promise<Membership> {
  const problemOf = ({ state, error, nodeID, nodes }: Membership) => {
    const node = nodes.find(({ id }) => id === nodeID);
    if (state !== "active" || !isHealthy(node))
      return `${error || "the node is not healthy"}. Run 'weft doctor' and 'journalctl -u weft' there`;
    return release === undefined || node?.version === release
      ? undefined
      : `the node still runs Weft ${node?.version}. See 'systemctl cat weft' there`;
  };
  return until(host, waiter, problemOf, HEALTHY_MS_MIN);
}

/** Waits until a host has had no problem for `steadyMs`. */
async function until(
  host: RemoteHost,
  waiter: Waiter,
  problemOf: (membership: Membership) => string | undefined,
  steadyMs = 0,
): Promise<Membership> {
  const deadline = waiter.monotonic() + HEALTHY_MS_MAX;
  for (let since: number | undefined; ; await waiter.sleep(POLL_MS)) {
    const membership = await host.membership();
    const [problem, now] = [problemOf(membership), waiter.monotonic()];
    if (problem !== undefined && now > deadline) throw new UnavailableError(problem);
    since = problem === undefined ? (since ?? now) : undefined;
    if (since !== undefined && now - since >= steadyMs) return membership;
  }
}
