import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { seededRandom } from "../../../src/base/testing/seeded-random.ts";
import { until } from "../../../src/lab/until.ts";
import { appProbes, isForbidden, type Surroundings } from "../checks/app-probes.ts";
import type { Checks } from "../checks/checks.ts";
import { breach, type Fault, type Look } from "../checks/fault.ts";
import { type Probe, wayOf } from "../checks/probes.ts";
import type { SoakCluster } from "../cluster.ts";
import { Life } from "../life.ts";
import { drawApps } from "../stacks/apps.ts";
import { ALL_FEATURES } from "../stacks/features.ts";
import { LabelDraws } from "../stacks/labels.ts";
import { ALLOWED } from "../stacks/places.ts";
import type { DeployedApp, Stacks } from "../stacks/stacks.ts";

const BREACH = breach("a port is closed", "a connection");
const SURROUNDINGS = {
  hosts: [{ name: "n1", ip: "192.168.99.100" }],
  lan: { kind: "lan", name: "c1" },
  inside: ["node", "container"].map((kind) => ({ kind, name: kind })),
} as unknown as Surroundings;

test("a breach counts although it heals, and another fault does not", async () => {
  await using life = lifeWith([]);
  const rounds: Fault[][] = [[BREACH, { expected: "a port answers", seen: "a refusal" }]];
  await life.expect(async () => rounds.shift() ?? []);
  assert.deepEqual(expectations(life), [BREACH.expected]);
});

test("a breach between two rounds of checks counts", async () => {
  const rounds: Fault[][] = [[], [BREACH], []];
  await using life = lifeWith([async () => rounds.shift() ?? []]);
  await until(() => rounds.length === 0, { what: "three looks" });
  assert.deepEqual(expectations(life), [BREACH.expected]);
});

test("a breach counts if its check is still running at the end", async () => {
  await using life = lifeWith([() => setImmediate([BREACH])]);
  const found = (await life.finish()).map(({ expected }) => expected);
  assert.deepEqual(found, [BREACH.expected]);
});

test("only a task from before a port was closed may still answer there", () => {
  const open = appsOf(1).find(({ hasLabels }) => !hasLabels) ?? assert.fail();
  const closed = { ...open, version: 2, labels: { "weft.publish.allow": ALLOWED } };
  const probe = appProbes(closed, SURROUNDINGS).find(isClosed) ?? assert.fail();
  const forbids = (service: string, version: number, ...later: DeployedApp[]) =>
    isForbidden(
      probe,
      JSON.stringify({ service, version, task: "a" }),
      [open, closed, ...later],
      SURROUNDINGS,
    );
  assert.equal(forbids(open.name, 1), false);
  assert.equal(forbids(open.name, 2), true);
  assert.equal(forbids(open.name, 2, { ...open, version: 3 }), false);
  assert.equal(forbids("another", 1), true);
  const held = (app: DeployedApp, version: number) => ({
    ...app,
    version,
    labels: { ...app.labels, "weft.hold": "true" },
  });
  assert.equal(forbids(open.name, 2, held(open, 3)), false);
  assert.equal(forbids(open.name, 2, held(closed, 3)), true);
  assert.equal(forbids(open.name, 3, held(open, 3), held(open, 4)), true);
});

test("each closed way has an open one from its client, and one to its port", () => {
  const source = ({ client, request }: Probe) =>
    `${client.name} ${request.kind} ${request.localAddress}`;
  const target = ({ service, request }: Probe) => `${service} ${request.kind} ${request.port}`;
  for (let seed = 0; seed < 50; seed++) {
    const apps = appsOf(seed);
    const held = apps
      .filter(({ labels }) => labels["weft.hold"] === "true")
      .map(({ name }) => name);
    const probes = apps.flatMap((app) => appProbes(app, SURROUNDINGS));
    const open = probes.filter((probe) => !isClosed(probe));
    for (const probe of probes.filter(isClosed)) {
      assert.ok(open.map(source).includes(source(probe)), wayOf(probe));
      assert.ok(
        held.includes(probe.service) || open.map(target).includes(target(probe)),
        wayOf(probe),
      );
    }
  }
});

function isClosed({ answer }: Probe): boolean {
  return answer === undefined;
}

function appsOf(seed: number): readonly DeployedApp[] {
  const random = seededRandom(seed);
  const draws = new LabelDraws(random, ALL_FEATURES);
  return drawApps(random, ALL_FEATURES)
    .filter(({ stack }) => stack !== "trial")
    .map((app) => ({ ...app, version: 1, labels: draws.app(app), certificate: "" }));
}

function lifeWith(invariants: readonly Look[]): Life {
  const stacks = { [Symbol.dispose]() {} } as Stacks;
  return new Life({} as SoakCluster, stacks, { invariants } as Checks, {
    patienceMs: 90_000,
    slowness: 1,
  });
}

function expectations(life: Life): readonly string[] {
  return life.takeFaults().map(({ expected }) => expected);
}
