import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeValue } from "../../../shared/cluster/objects/schema.ts";
import { type ServiceSpec, serviceSpec } from "../../../shared/cluster/objects.ts";
import { makeService } from "../../../shared/cluster/testing/factories.ts";
import { validateServiceSpec } from "./spec.ts";

const { spec } = makeService({ id: "s1", name: "web" });
const MODES: readonly (readonly [mode: ServiceSpec["mode"], isTaken: boolean])[] = [
  [{ replicated: { replicas: 50_000 } }, true],
  [{ replicated: { replicas: 50_001 } }, false],
  [{ replicated: { replicas: 99_999_999_999 } }, false],
  [{ replicatedJob: { maxConcurrent: 1, totalCompletions: 99_999_999_999 } }, false],
  [{ replicatedJob: { maxConcurrent: 10, totalCompletions: 1_000 } }, true],
  [{ global: {} }, true],
];

for (const [mode, isTaken] of MODES) {
  test(`${JSON.stringify(mode)} is ${isTaken ? "taken" : "more tasks than a service has"}`, () => {
    const validate = () => validateServiceSpec({ ...spec, mode });
    if (isTaken) validate();
    else assert.throws(validate, /a service has 50000 at most/);
  });
}

const PLUGIN = { Runtime: "plugin", PluginSpec: { Remote: "registry.example/driver" } };
const RUNTIMES: readonly (readonly [spec: object, error: RegExp])[] = [
  [{ TaskTemplate: PLUGIN, Mode: { Global: {} } }, /^runtime type "plugin" only supported in exp/],
  [{ TaskTemplate: PLUGIN, Mode: { Replicated: {} } }, /^plugins must not use replicated mode$/],
  [{ TaskTemplate: { Runtime: "plugin" } }, /^mismatched Runtime and \*Spec fields$/],
  [{ TaskTemplate: { Runtime: "container" } }, /^mismatched Runtime and \*Spec fields$/],
  [{ TaskTemplate: { Runtime: "vm", ContainerSpec: {} } }, /^unsupported runtime$/],
];

for (const [request, message] of RUNTIMES) {
  test(`${JSON.stringify(request)} is refused as Docker refuses it`, () => {
    const decoded = decodeValue(serviceSpec, { Name: "driver", ...request });
    assert.throws(() => validateServiceSpec(decoded), { message });
  });
}
