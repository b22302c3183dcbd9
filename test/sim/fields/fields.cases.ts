/** Each field of Docker's API has an effect, a warning or a refusal, or Docker ignores it too. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { initRequest, joinRequest } from "../../../src/daemon/api/wire/swarm-requests.ts";
import { volumeCreateRequest } from "../../../src/daemon/api/wire/volume.ts";
import { networkCreateRequest } from "../../../src/manager/control/networks/network-request.ts";
import type { Field } from "../../../src/shared/cluster/objects/schema.ts";
import {
  clusterSpec,
  configSpec,
  secretSpec,
  serviceSpec,
} from "../../../src/shared/cluster/objects.ts";
import { update } from "../cluster/operations/operation.ts";
import { CONTAINER_TRIALS } from "./container-trials.ts";
import { DOCKER_FIELDS } from "./docker-fields.ts";
import { OBJECT_TRIALS } from "./object-trials.ts";
import { SERVICE_TRIALS } from "./service-trials.ts";
import { SWARM_TRIALS } from "./swarm-trials.ts";
import { runTrial, type Trial } from "./trial.ts";
import { IGNORED_BY_DOCKER, TESTED_ELSEWHERE } from "./untried-fields.ts";

const TRIALS = [...CONTAINER_TRIALS, ...SERVICE_TRIALS, ...OBJECT_TRIALS, ...SWARM_TRIALS];
const CODECS = {
  service: serviceSpec,
  network: networkCreateRequest,
  volume: volumeCreateRequest,
  secret: secretSpec,
  config: configSpec,
  swarm: clusterSpec,
  init: initRequest,
  join: joinRequest,
};

function pathsOf(path: string, { fields = [] }: Pick<Field<unknown>, "fields">): readonly string[] {
  // Its fields are those of `swarm`.
  if (fields.length === 0 || path === "init.Spec") return [path];
  return fields.flatMap((field) =>
    field.wire === "" ? [] : pathsOf(`${path}.${field.wire}`, field),
  );
}

function valuesOf({ at, fields }: Trial): Readonly<Record<string, unknown>> {
  return Object.fromEntries(
    Object.entries(fields).map(([name, [value]]) => [`${at}.${name}`, value]),
  );
}

void test("each field that Docker specifies or Weft reads has an entry, and no other", () => {
  const read = Object.entries(CODECS).flatMap(([request, codec]) => pathsOf(request, codec));
  const entries = [...TRIALS.map(valuesOf), IGNORED_BY_DOCKER, TESTED_ELSEWHERE]
    .flatMap((table) => Object.keys(table))
    .map((path) => path.replaceAll("[]", ""));
  assert.deepEqual(
    [...new Set(entries).symmetricDifference(new Set([...DOCKER_FIELDS, ...read]))],
    [],
  );
  for (const [file, name] of Object.values(TESTED_ELSEWHERE)) {
    assert.ok(
      readFileSync(new URL(`../../../${file}`, import.meta.url), "utf8").includes(name),
      `${file} lacks ${name}`,
    );
  }
});

/** Trials with the same start share their run without the fields. */
const controls = new Map<Trial["script"], Map<string, string>>();

async function controlOf({ given = {}, script }: Trial): Promise<string> {
  const runs = controls.get(script) ?? new Map<string, string>();
  const key = JSON.stringify(given);
  const facts = runs.get(key) ?? (await runTrial(given, script));
  controls.set(script, runs.set(key, facts));
  return facts;
}

function shows(facts: string, evidence: string | RegExp): boolean {
  return typeof evidence === "string" ? facts.includes(evidence) : evidence.test(facts);
}

for (const trial of TRIALS) {
  void test(`${trial.at}: ${Object.keys(trial.fields).join(", ")}`, async () => {
    const without = await controlOf(trial);
    const facts = await runTrial({ ...trial.given, ...valuesOf(trial) }, trial.script);
    for (const [name, [, evidence]] of Object.entries(trial.fields)) {
      assert.ok(shows(facts, evidence), `${name} does not cause ${String(evidence)}:\n${facts}`);
      assert.ok(
        !shows(without, evidence),
        `${String(evidence)} proves nothing about ${name}:\n${without}`,
      );
    }
  });
}

void test("a new default log driver applies to later tasks, and restarts none", async () => {
  const facts = await runTrial({}, async ({ cluster, deploy }) => {
    const TaskDefaults = { LogDriver: { Name: "local" } };
    await update(cluster, cluster.world.random, "/swarm", () => ({ TaskDefaults }));
    await deploy({ "service.Mode.Replicated.Replicas": 2 });
  });
  assert.match(facts, /^tasks=\[running running\]/m);
  assert.equal(facts.match(/LogConfig.Type=local/g)?.length, 1);
});
