/** Plays operations on a stage. It does not know which orchestrator runs there. */
import { setTimeout as pause } from "node:timers/promises";
import { defined } from "../../src/base/data/defined.ts";
import { Deployment } from "./deployment.ts";
import { asDeployed, type View } from "./goals.ts";
import type { Operation, Step } from "./operation-table.ts";
import { harmOf, type Outcome, outageOf, type StepOutcome } from "./outcome.ts";
import type { Program } from "./program.ts";
import type { Container, Stage } from "./stage.ts";

const LOOK_INTERVAL_MS = 1_000;
/** A goal has to hold for this time. That is longer than a request's timeout, so a hanging client shows. */
const STEADY_MS = 5_000;
/** A program that misses its goal after this time leaves the step unfinished. */
const STEP_MS_MAX = 120_000;

export class Driver {
  readonly #stage: Stage;
  readonly #programs: readonly Program[];
  #deployments: readonly Deployment[] = [];

  constructor(stage: Stage, programs: readonly Program[]) {
    this.#stage = stage;
    this.#programs = programs;
  }

  async play({ name: operation, steps }: Operation): Promise<readonly Outcome[]> {
    await this.#deploy(operation);
    const scene = await this.#run(
      { name: "scene", act: async () => {}, goal: asDeployed },
      this.#deployments,
    );
    const ready = this.#deployments.filter((each) => scene.get(each)?.missing === undefined);
    const startMs = Date.now();
    const results: ReadonlyMap<Deployment, StepOutcome>[] = [];
    if (ready.length > 0) for (const step of steps) results.push(await this.#run(step, ready));
    return this.#deployments.map((each) => {
      const [program, reason] = [each.program.name, scene.get(each)?.missing];
      if (reason !== undefined) return { program, operation, kind: "not set", reason };
      const own = results.flatMap((result) => result.get(each) ?? []);
      return {
        program,
        operation,
        kind: "played",
        steps: own,
        harm: harmOf(each.samples(), startMs),
      };
    });
  }

  /** Deploys each program, unless the previous operation has left it as it was deployed. */
  async #deploy(suffix: string): Promise<void> {
    const stage = this.#stage;
    await stage.setAvailability(stage.spare, "pause");
    const viewOf = await this.#look([]);
    const deploy = async (program: Program) => {
      const old = this.#deployments.find((each) => each.program === program);
      if (old !== undefined && asDeployed(viewOf(old)) === undefined) return old;
      await old?.remove();
      return await Deployment.create(stage, program, `${program.name}-${suffix}`);
    };
    this.#deployments = await Promise.all(this.#programs.map(deploy));
  }

  /** Each program's measurement ends by itself, so a slow program does not lengthen the others' outages. */
  async #run(
    step: Step,
    deployments: readonly Deployment[],
  ): Promise<ReadonlyMap<Deployment, StepOutcome>> {
    const { name, act, goal, watchMs = 0 } = step;
    const before = await this.#stage.containers();
    const startMs = Date.now();
    await act(this.#stage, deployments);
    const reached = new Map<Deployment, number>();
    const outcomes = new Map<Deployment, StepOutcome>();
    while (outcomes.size < deployments.length) {
      await pause(LOOK_INTERVAL_MS);
      const viewOf = await this.#look(before);
      const ageMs = Date.now() - startMs;
      for (const each of deployments.filter((one) => !outcomes.has(one))) {
        const missing = goal(viewOf(each));
        if (missing !== undefined) reached.delete(each);
        else if (!reached.has(each)) reached.set(each, ageMs);
        const tookMs = reached.get(each) ?? ageMs;
        const endMs = missing === undefined ? Math.max(tookMs + STEADY_MS, watchMs) : STEP_MS_MAX;
        if (ageMs < endMs) continue;
        const outageMs = outageOf(each.samples(), startMs, startMs + endMs);
        const turns = step.isRolling
          ? Math.max(...each.services.map(({ replicas }) => replicas))
          : 1;
        outcomes.set(each, { name, tookMs, outageMs, turns, ...defined({ missing }) });
      }
    }
    return outcomes;
  }

  async #look(before: readonly Container[]): Promise<(deployment: Deployment) => View> {
    const stage = this.#stage;
    const [containers, areNodesReady] = await Promise.all([
      stage.containers(),
      stage.areNodesReady(),
    ]);
    const recentMs = Date.now() - STEADY_MS;
    return (deployment) => ({
      services: deployment.services,
      containers: deployment.ownOf(containers),
      before: deployment.ownOf(before),
      samples: deployment.samples().filter(({ atMs }) => atMs > recentMs),
      target: stage.target,
      areNodesReady,
    });
  }
}
