/** The stack `shop` in a simulated cluster, with the leader's release keeper. */
import assert from "node:assert/strict";
import { defined } from "../../../base/data/defined.ts";
import { silentLogger } from "../../../base/logger.ts";
import { releaseAnswers } from "../../../daemon/api/weft/stacks/release-list.ts";
import type { PlanRequest, ReleaseAnswer } from "../../../daemon/api/weft/stacks/stack-answers.ts";
import type { Service } from "../../../shared/cluster/objects.ts";
import { createNetwork } from "../../control/networks/network-writes.ts";
import { SimulatedCluster } from "../../orchestrator/testing/simulated-cluster.ts";
import type { Transaction } from "../../store/store.ts";
import type { CommitAnswer } from "../plan-answer.ts";
import { ReleaseKeeper } from "../release-keeper.ts";
import { servicesOfStack } from "../running-release.ts";
import { planDeploy } from "../stack-plan.ts";
import { decodeDeploy } from "../stack-request.ts";
import { planRollback } from "../stack-rollbacks.ts";
import { asRelease, type Plan } from "../stack-writes.ts";

export const STACK_LABELS = { "com.docker.stack.namespace": "shop" };

/** A service's body as Docker's CLI sends it. */
export function body(
  key: string,
  Image: string,
  { labels = {}, container = {}, task = {}, ...more }: Record<string, object> = {},
) {
  return {
    Name: `shop_${key}`,
    Labels: { ...STACK_LABELS, ...labels },
    TaskTemplate: { ContainerSpec: { Image, ...container }, ...task },
    ...more,
  };
}

export class ReleasedStack {
  readonly cluster: SimulatedCluster;
  readonly #keeper: ReleaseKeeper;

  private constructor(cluster: SimulatedCluster) {
    this.cluster = cluster;
    this.#keeper = new ReleaseKeeper({
      store: cluster.store,
      clock: cluster.clock,
      log: silentLogger,
    });
    this.#keeper.start();
  }

  /** The image `crash` fails, `done` completes, and `db:1` and `db:2` declare /data. */
  static async start(nodes = ["n1", "n2"]): Promise<ReleasedStack> {
    const cluster = await SimulatedCluster.of(nodes);
    cluster.fates.set("crash", "failed").set("done:1", "complete").set("done:2", "complete");
    cluster.declaredMounts.set("db:1", ["/data"]).set("db:2", ["/data"]);
    return new ReleasedStack(cluster);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#keeper.stop();
    await this.cluster[Symbol.asyncDispose]();
  }

  /** Does not wait. */
  commit(Services: readonly object[], more: Partial<PlanRequest> = {}): Promise<CommitAnswer> {
    const request = decodeDeploy("shop", { Services, User: "ada", ...more });
    return this.#commit((tx, now) =>
      planDeploy(tx, {
        ...request,
        images: new Map(),
        addNetwork: (_, network) => createNetwork(tx, network, []),
        now,
      }),
    );
  }

  /** Waits for a minute, and returns the newest release. */
  async deploy(
    Services: readonly object[],
    more: Partial<PlanRequest> = {},
  ): Promise<ReleaseAnswer> {
    await this.commit(Services, more);
    return await this.wait(60);
  }

  /** Does not wait. */
  commitRollback(number?: number, isForced = false): Promise<CommitAnswer> {
    return this.#commit((tx, now) =>
      planRollback(tx, { stack: "shop", user: "ada", isForced, now, ...defined({ number }) }),
    );
  }

  /** Waits for a minute, and returns the plan. */
  async rollBack(number?: number, isForced = false): Promise<readonly string[]> {
    const { Services } = await this.commitRollback(number, isForced);
    await this.wait(60);
    return Services.map(({ Name, Action }) => `${Name} ${Action}`);
  }

  /** Calls `check` in each second. Returns the newest release. */
  async wait(seconds: number, check = () => {}): Promise<ReleaseAnswer> {
    await this.cluster.settle();
    for (let second = 0; second < seconds; second++) {
      await this.cluster.advance(1_000);
      check();
    }
    return this.releases[0] as ReleaseAnswer;
  }

  get releases(): readonly ReleaseAnswer[] {
    return releaseAnswers(this.cluster.store.view(), "shop");
  }

  /** As "2 failed, 1 good *". */
  get results(): string {
    const texts = this.releases.map((one) => `${one.Number} ${one.Result}${one.Runs ? " *" : ""}`);
    return texts.join(", ");
  }

  /** The images of the serving tasks, by the service's key. */
  get running(): Readonly<Record<string, string>> {
    const services = [...servicesOfStack(this.cluster.store.view(), "shop")];
    return Object.fromEntries(
      services.map(([name, { id }]) => [
        name.slice("shop_".length),
        this.cluster
          .running(id)
          .map(({ spec }) => spec.containerSpec.image)
          .join(" "),
      ]),
    );
  }

  service(key: string): Service {
    const services = servicesOfStack(this.cluster.store.view(), "shop");
    return services.get(`shop_${key}`) ?? assert.fail(`no service ${key}`);
  }

  #commit(plan: (tx: Transaction, now: string) => Plan): Promise<CommitAnswer> {
    const now = new Date(this.cluster.clock.now()).toISOString();
    return this.cluster.store.update((tx) => asRelease(tx, plan(tx, now)));
  }
}
