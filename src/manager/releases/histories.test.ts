/** Random histories of a stack in a simulated cluster, judged by the four rules of the guide. */
import assert from "node:assert/strict";
import { it } from "node:test";
import * as fc from "fast-check";
import { FourRules, imageOf, STORE, type Version, type Versions } from "./testing/four-rules.ts";
import { body, ReleasedStack } from "./testing/released-stack.ts";

const APPS = ["web", "worker", "migrate", STORE, "side", "proxy"] as const;
const FILES = { apps: APPS, infra: ["cache"] } as const;
const SETTINGS: Readonly<Record<string, Record<string, object>>> = {
  web: {
    labels: { "weft.after": "migrate" },
    EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort: 8080 }] },
  },
  migrate: { Mode: { ReplicatedJob: {} }, task: { RestartPolicy: { Condition: "none" } } },
  [STORE]: {
    container: {
      Mounts: [{ Type: "volume", Source: "data", Target: "/data" }],
      Healthcheck: { Test: ["CMD", "true"] },
    },
  },
};

const deploy = fc.record({
  kind: fc.constant("deploy"),
  file: fc.constantFrom("apps", "apps", "apps", "infra"),
  hasProfile: fc.boolean(),
  prunes: fc.constantFrom(false, false, true),
  /** The file has new images for these, and for `web` or `cache` in any case. */
  changed: fc.subarray([...APPS]),
  lacks: fc.constantFrom(undefined, undefined, STORE, "worker"),
  broken: fc.constantFrom(undefined, undefined, undefined, ...APPS, "cache"),
  /** The worker exits with 0 after each piece of work. */
  exits: fc.boolean(),
});
const rollback = fc.record({
  kind: fc.constant("rollback"),
  back: fc.constantFrom(undefined, undefined, 1, 2, 3),
  isForced: fc.constantFrom(false, false, true),
});
const other = fc.record({
  kind: fc.constantFrom("outage", "side breaks", "docker update", "docker rm"),
  key: fc.constantFrom(STORE, "worker"),
});
const step = fc.oneof(
  { arbitrary: deploy, weight: 4 },
  { arbitrary: rollback, weight: 3 },
  { arbitrary: other, weight: 2 },
);
type Value<A> = A extends fc.Arbitrary<infer T> ? T : never;

const FIRST: Value<typeof deploy> = {
  kind: "deploy",
  file: "apps",
  hasProfile: false,
  prunes: false,
  changed: [],
  lacks: undefined,
  broken: undefined,
  exits: false,
};

class History {
  readonly stack: ReleasedStack;
  readonly rules: FourRules;
  #count = 0;
  readonly #jobRuns = new Set<string>();
  /** The images with which the store has started since the last look. */
  readonly #started: string[] = [];
  /** The target of the last step, if that was a rollback. */
  #lastTarget: number | undefined;

  constructor(stack: ReleasedStack, seen: Set<string>) {
    this.stack = stack;
    const { fates, store } = stack.cluster;
    fates.set("typo", "failed").set("exits", "complete").set("migrates", "complete");
    this.rules = new FourRules(
      (version) => version.split(" ").some((word) => fates.get(word) === "failed"),
      seen,
    );
    store.subscribe(({ changes }) => {
      for (const change of changes) {
        if (change.kind !== "task" || change.action !== "update") continue;
        const { id, status, spec, serviceAnnotations } = change.object;
        const hasStarted = ["running", "failed", "complete"].includes(status.state);
        if (!hasStarted || change.old.status.state !== "ready") continue;
        if (serviceAnnotations.name === `shop_${STORE}`)
          this.#started.push(spec.containerSpec.image);
        if (serviceAnnotations.name === "shop_migrate") this.#jobRuns.add(id);
      }
    });
  }

  get versions(): Versions {
    const specs = this.stack.cluster.store
      .view()
      .list("service")
      .map(({ spec }) => spec);
    assert.deepEqual(
      specs.filter(({ labels }) => "weft.hold" in labels),
      [],
    );
    return new Map(
      specs.map(({ name, taskTemplate: { containerSpec } }) => [
        name.slice("shop_".length),
        [containerSpec.image, ...(containerSpec.args ?? [])].join(" "),
      ]),
    );
  }

  async play(next: Value<typeof step>): Promise<void> {
    this.#count++;
    this.#jobRuns.clear();
    if (next.kind === "deploy") await this.#deploy(next);
    else if (next.kind === "rollback") await this.#rollBack(next);
    else await this.#disturb(next);
    if (next.kind !== "rollback") this.#lastTarget = undefined;
    assert.ok(this.#jobRuns.size <= Number(next.kind === "deploy"), "a job was repeated");
    this.rules.checkResults(new Map(this.stack.releases.map((one) => [one.Number, one.Result])));
    this.#checkTasks();
  }

  async #deploy({
    file,
    hasProfile,
    prunes,
    changed,
    lacks,
    broken,
    exits,
  }: Value<typeof deploy>): Promise<void> {
    const present = this.versions;
    const keys = FILES[file].filter((key) => key !== lacks && (key !== "proxy" || hasProfile));
    const versionOf = (key: string): Version => {
      const old = present.get(key);
      // A user corrects a store that has stayed with a typo, and never gives it an older image.
      const isNew =
        old === undefined ||
        [...changed, "web", "cache"].includes(key) ||
        (key !== "side" && old.endsWith("typo"));
      const image = isNew ? this.#newImage(key) : imageOf(old);
      if (key === broken && (isNew || key === STORE)) return `${image} typo`;
      if (!isNew) return old;
      return [
        image,
        ...(key === "migrate" ? ["migrates"] : key === "worker" && exits ? ["exits"] : []),
      ].join(" ");
    };
    const wanted = new Map(keys.map((key) => [key as string, versionOf(key)]));
    const Inactive = file === "apps" && !hasProfile ? ["shop_proxy"] : [];
    const bodies = [...wanted].map(([key, version]) => {
      const [image = "", ...Args] = version.split(" ");
      const { container, ...settings } = SETTINGS[key] ?? {};
      return body(key, image, { ...settings, container: { ...container, Args } });
    });
    await this.stack.commit(bodies, {
      Files: [`${file}.yaml`],
      IsNamed: true,
      Prune: prunes,
      Inactive,
    });
    const pruned = [...present.keys()].filter(
      (key) => prunes && !wanted.has(key) && !Inactive.includes(`shop_${key}`),
    );
    this.rules.deployed(wanted, pruned, await this.#outcome());
  }

  async #rollBack({ back, isForced }: Value<typeof rollback>): Promise<void> {
    const good = this.stack.releases.filter(({ Result }) => Result === "good");
    const number = back === undefined ? undefined : (good[back] ?? good.at(-1))?.Number;
    this.rules.force(isForced);
    const answer = await this.stack.commitRollback(number, isForced).catch((error: unknown) => {
      assert.match(String(error), /has no earlier good release/);
    });
    if (answer === undefined) this.rules.unreleased(this.versions);
    else {
      const { Repeats = 0, Services } = answer;
      if (number === undefined && !isForced && this.#lastTarget !== undefined) {
        assert.ok(Repeats < this.#lastTarget, "a second rollback has not gone further back");
        this.rules.seen.add("a second rollback");
      }
      this.#lastTarget = Repeats;
      const removed = Services.filter(({ Action }) => Action === "remove");
      this.rules.rolledBack(
        Repeats,
        removed.map(({ Name }) => Name.slice("shop_".length)),
        await this.#outcome(),
      );
    }
    this.rules.force(false);
  }

  async #disturb({ kind, key }: Value<typeof other>): Promise<void> {
    const { cluster } = this.stack;
    const changes = new Map<string, Version | undefined>();
    const victim = kind === "outage" ? "web" : kind === "side breaks" ? "side" : key;
    const version = this.versions.get(victim);
    if (version === undefined || this.versions.size === 1) return;
    const { id } = this.stack.service(victim);
    if (kind === "docker rm") {
      changes.set(key, undefined);
      await cluster.store.update((tx) => tx.delete("service", id));
    } else if (kind === "docker update") {
      const image = this.#newImage(key);
      changes.set(key, image);
      await cluster.updateService(id, ({ taskTemplate, ...spec }) => {
        const { args: _args, ...container } = taskTemplate.containerSpec;
        return {
          ...spec,
          taskTemplate: { ...taskTemplate, containerSpec: { ...container, image } },
        };
      });
    } else {
      const image = imageOf(version) ?? "";
      cluster.fates.set(image, "failed");
      for (const task of cluster.running(id)) await cluster.endTask(task.id, "failed");
      await this.#pass(30);
      if (kind === "outage") cluster.fates.delete(image);
    }
    await this.#pass(45);
    this.rules.unreleased(this.versions, changes);
  }

  #newImage(key: string): string {
    const image = `${key}:${this.#count}`;
    if (key === STORE) this.stack.cluster.declaredMounts.set(image, ["/data"]);
    return image;
  }

  async #outcome() {
    await this.#pass(75);
    const { Number: number, Result: result, Failure } = this.stack.releases[0] ?? assert.fail();
    if (Failure?.IsUndone) assert.ok(Failure.Error, "the release lacks the program's error");
    return { number, result, versions: this.versions };
  }

  async #pass(seconds: number): Promise<void> {
    await this.stack.cluster.settle();
    for (let passed = 0; passed < seconds; passed += 2.5) await this.stack.cluster.advance(2_500);
    for (const image of this.#started.splice(0)) this.rules.opens(image);
  }

  /** Each service with a sound program runs its version. */
  #checkTasks(): void {
    for (const [key, version] of this.versions) {
      const ends = version.split(" ").some((word) => this.stack.cluster.fates.has(word));
      if (!ends) assert.equal(this.stack.running[key], version, `the tasks of ${key}`);
    }
  }
}

it("each history of a stack follows the four rules", async () => {
  const seen = new Set<string>();
  const play = async (isSideBroken: boolean, steps: readonly Value<typeof step>[]) => {
    await using stack = await ReleasedStack.start();
    const history = new History(stack, seen);
    for (const next of [
      { ...FIRST, broken: isSideBroken ? ("side" as const) : undefined },
      ...steps,
    ])
      await history.play(next);
  };
  const isSideBroken = fc.constantFrom(false, false, false, true);
  await fc.assert(
    fc.property(isSideBroken, fc.array(step, { minLength: 3, maxLength: 8, size: "max" }), play),
    {
      numRuns: Number(process.env["HISTORIES"] ?? 40),
    },
  );
  assert.ok(seen.size >= 8, `the histories have reached only these cases: ${[...seen].join(", ")}`);
});
