import assert from "node:assert/strict";
import { describe, it } from "node:test";
import * as fc from "fast-check";
import { InvalidParameterError, WeftError } from "../../../base/errors.ts";
import { decodeValue } from "../../../shared/cluster/objects/schema.ts";
import {
  clusterSpec,
  nodeSpec,
  type ServiceSpec,
  serviceSpec,
} from "../../../shared/cluster/objects.ts";
import { makeClusterSpec } from "../../../shared/cluster/testing/factories.ts";
import { decodeText } from "./parse-json.ts";

const word = fc.stringMatching(/^[a-z][a-z0-9.-]{0,10}$/);
const words = fc.array(word, { minLength: 1, maxLength: 3 });
const positive = fc.integer({ min: 1, max: 2 ** 31 });
/** Keys are the users' own, whatever they are. */
const labels = fc.dictionary(fc.oneof(word, fc.constant("__proto__"), fc.constant("Name")), word);
const some: { requiredKeys: [] } = { requiredKeys: [] };

const port = fc.record(
  {
    name: word,
    protocol: fc.constantFrom("tcp", "udp", "sctp"),
    targetPort: positive,
    publishedPort: positive,
    publishMode: fc.constantFrom("ingress", "host"),
  },
  { requiredKeys: ["protocol", "targetPort", "publishMode"] },
);
const update = fc.record(
  {
    parallelism: fc.nat(),
    delay: positive,
    failureAction: fc.constantFrom("continue", "rollback"),
    monitor: positive,
    maxFailureRatio: fc.constantFrom(0.25, 0.5, 1),
    order: fc.constant("start-first"),
  },
  { requiredKeys: ["parallelism"] },
);
const resources = fc.record({ nanoCPUs: positive, memoryBytes: positive, pids: positive }, some);
const propagations = fc.constantFrom("private", "rshared", "slave");
const mount = fc.record(
  {
    type: fc.constantFrom("bind", "volume", "tmpfs", "image"),
    source: word,
    target: word,
    readOnly: fc.constant(true),
    bindOptions: fc.record({ propagation: propagations, nonRecursive: fc.constant(true) }, some),
    volumeOptions: fc.record(
      { noCopy: fc.constant(true), driverConfig: fc.record({ name: word }) },
      some,
    ),
    imageOptions: fc.record({ subpath: word }, some),
    tmpfsOptions: fc.record({ sizeBytes: positive, mode: positive }, some),
  },
  { requiredKeys: ["type", "target"] },
);
const container = fc.record(
  {
    image: word,
    labels: labels.filter((each) => Object.keys(each).length > 0),
    command: words,
    args: words,
    hostname: word,
    env: words,
    tty: fc.constant(true),
    init: fc.boolean(),
    stopGracePeriod: fc.nat(),
    mounts: fc.array(mount, { minLength: 1, maxLength: 2 }),
    healthcheck: fc.record({ test: words, interval: positive, retries: positive }, some),
    dnsConfig: fc.record(
      { nameservers: fc.array(fc.ipV4(), { minLength: 1 }), search: words },
      some,
    ),
    isolation: fc.constant("hyperv"),
    ulimits: fc.array(fc.record({ name: word, soft: fc.nat(), hard: fc.nat() }), { minLength: 1 }),
  },
  { requiredKeys: ["image"] },
);
const task = fc.record(
  {
    containerSpec: container,
    resources: fc.record(
      {
        limits: resources,
        reservations: resources,
        swapBytes: fc.integer({ min: -1 }),
        memorySwappiness: fc.integer({ min: -1, max: 100 }),
      },
      some,
    ),
    restartPolicy: fc.record(
      { condition: fc.constantFrom("none", "on-failure"), delay: fc.nat(), maxAttempts: positive },
      some,
    ),
    placement: fc.record(
      {
        constraints: words,
        maxReplicas: positive,
        preferences: fc.constant([{ spread: { spreadDescriptor: "node.labels.zone" } }]),
      },
      some,
    ),
    networks: fc.array(fc.record({ target: word, aliases: words }), { minLength: 1 }),
    logDriver: fc.record({ name: word }, some),
    forceUpdate: fc.nat(),
  },
  { requiredKeys: ["containerSpec", "forceUpdate"] },
);
const service: fc.Arbitrary<ServiceSpec> = fc.record(
  {
    name: word,
    labels,
    taskTemplate: task,
    mode: fc.oneof(
      fc.record({ replicated: fc.record({ replicas: fc.nat() }) }),
      fc.constant({ global: {} }),
    ),
    updateConfig: update,
    rollbackConfig: update,
    endpointSpec: fc.record({ mode: fc.constantFrom("vip", "dnsrr"), ports: fc.array(port) }),
  },
  { requiredKeys: ["name", "labels", "taskTemplate", "mode"] },
) as fc.Arbitrary<ServiceSpec>;

/** Removes fast-check's null prototypes, because deepEqual compares prototypes. */
function plain<T>(value: T): T {
  return JSON.parse(JSON.stringify(value)) as T;
}

describe("the wire schema", () => {
  it("decodes what it has encoded", async () => {
    await fc.assert(
      fc.property(service, (spec) => {
        const wire = JSON.stringify(serviceSpec.encode(spec));
        assert.deepEqual(plain(decodeText(serviceSpec, wire)), plain(spec));
      }),
    );
    const cluster = makeClusterSpec({ labels: { a: "b" } });
    assert.deepEqual(decodeValue(clusterSpec, clusterSpec.encode(cluster)), cluster);
    const node = { name: "x", labels: {}, role: "worker", availability: "drain" } as const;
    assert.deepEqual(decodeValue(nodeSpec, nodeSpec.encode(node)), node);
  });

  it("accepts names in any case, ignores unknown ones, and treats null as absent", () => {
    const spec = decodeText(
      serviceSpec,
      '{"NAME":"a","Labels":null,"Later":{"x":1},"taskTemplate":{"ContainerSpec":{"Image":"i","Env":null}}}',
    );
    assert.equal(spec.name, "a");
    assert.deepEqual(spec.labels, {});
    assert.deepEqual(spec.taskTemplate.containerSpec, { image: "i" });
  });

  it("distinguishes 0 from an absent value where Docker does", () => {
    const given = '{"TaskTemplate":{"Resources":{"SwapBytes":0,"MemorySwappiness":0}}}';
    const { resources } = decodeText(serviceSpec, given).taskTemplate;
    assert.deepEqual(resources, { swapBytes: 0, memorySwappiness: 0 });
  });

  it("keeps user keys with a special meaning in JavaScript", () => {
    const spec = decodeText(serviceSpec, '{"Labels":{"__proto__":"x","constructor":"y"}}');
    assert.deepEqual(Object.entries(spec.labels), [
      ["__proto__", "x"],
      ["constructor", "y"],
    ]);
    assert.match(JSON.stringify(serviceSpec.encode(spec)), /"__proto__":"x"/);
  });

  it("decodes or refuses any input", async () => {
    await fc.assert(
      fc.property(fc.oneof(fc.json(), fc.string()), (text) => {
        for (const codec of [serviceSpec, nodeSpec, clusterSpec]) {
          try {
            decodeText<unknown>(codec, text);
          } catch (error) {
            assert.ok(error instanceof WeftError, String(error));
          }
        }
      }),
    );
  });

  it("names the cause of invalid JSON, however deep, and does not quote the text", () => {
    for (const [text, message] of [
      ['{"Name":', "invalid JSON: Unexpected end of JSON input"],
      ['{"a":1,}', /^invalid JSON: Expected .* at position 7/],
      ['{"Data":hunter2}', "invalid JSON: Unexpected token 'h'"],
      [`{"Name":"${"a".repeat(50)}","Data":hunter2}`, "invalid JSON: Unexpected token 'h'"],
      ["undefined", "invalid JSON: Unexpected value"],
    ] as const) {
      assert.throws(() => decodeText(serviceSpec, text), { message });
    }
    assert.throws(() => decodeText(serviceSpec, '{"Mode":'.repeat(100_000)), InvalidParameterError);
  });
});
