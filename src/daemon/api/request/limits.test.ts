/** Definitions that are too large are refused at once. The error names the maximum. */
import assert from "node:assert/strict";
import { request } from "node:http";
import { it } from "node:test";
import {
  checkObjectCount,
  DEFINITION_BYTES_MAX,
  OBJECTS_MAX,
  PORTS_MAX,
} from "../../../manager/control/limits.ts";
import { validateServiceSpec } from "../../../manager/control/services/spec.ts";
import type { Snapshot } from "../../../manager/store/store.ts";
import type { ServiceSpec } from "../../../shared/cluster/objects.ts";
import { makePort, makeService } from "../../../shared/cluster/testing/factories.ts";
import { ask } from "../testing/fake-engine-api.ts";
import { LoopbackApi } from "../testing/loopback-api.ts";

function refusalOf(spec: Partial<ServiceSpec>): string {
  try {
    validateServiceSpec({ ...makeService({ name: "web" }).spec, ...spec });
  } catch (error) {
    return String(error);
  }
  return "";
}

it("a service's definition fits into one message to a node", () => {
  const taskOf = (bytes: number) => {
    const containerSpec = { image: "nginx", env: [`LIST=${"x".repeat(bytes)}`] };
    return { taskTemplate: { containerSpec, forceUpdate: 0 } };
  };
  assert.equal(refusalOf(taskOf(DEFINITION_BYTES_MAX - 1_000)), "");
  assert.match(
    refusalOf(taskOf(DEFINITION_BYTES_MAX)),
    /the definition of service web has \d+ bytes, the maximum is 1572864: move large values/,
  );
});

it("a service's ports, and the networks allowed at them, are limited", () => {
  const ports = Array.from({ length: PORTS_MAX }, (_, at) =>
    makePort({ targetPort: at + 1, publishedPort: at + 1 }),
  );
  const spec = (count: number, networks: number) => {
    const allowed = Array.from({ length: networks }, (_, at) => `10.0.${at}.0/24`);
    const labels = networks === 0 ? {} : { "weft.publish.allow": allowed.join() };
    return { labels, endpointSpec: { mode: "vip", ports: ports.slice(0, count) } } as const;
  };
  assert.equal(refusalOf(spec(PORTS_MAX, 10)), "");
  const { endpointSpec } = spec(PORTS_MAX, 0);
  const more = [...endpointSpec.ports, makePort({ publishedPort: 60_000 })];
  assert.match(
    refusalOf({ endpointSpec: { mode: "vip", ports: more } }),
    /can publish 20000 ports, not 20001/,
  );
  assert.match(refusalOf(spec(PORTS_MAX, 11)), /allow 220000 pairs .* maximum is 200000/);
});

it("a cluster has a maximum of objects", () => {
  const snapshotOf = (length: number) => ({ list: () => ({ length }) }) as unknown as Snapshot;
  checkObjectCount(snapshotOf(OBJECTS_MAX.network - 1), "network");
  assert.throws(
    () => checkObjectCount(snapshotOf(OBJECTS_MAX.network), "network"),
    /the cluster has 10000 networks, which is the maximum/,
  );
});

it("a client over the maximum of connections gets the reason", async () => {
  await using api = await LoopbackApi.start({ connectionsMax: 1 });
  const socketPath = api.host.slice("unix://".length);
  const events = request({ socketPath, path: "/events", agent: false });
  api.engine.answers.set("GET /events", [200]);
  const ended = new Promise((resolve) => events.once("close", resolve));
  events.on("error", () => {});
  const followed = new Promise((resolve) => events.once("response", resolve));
  events.end();
  await followed;
  const { status, text } = await ask(api.host, "/services");
  assert.equal(status, 503);
  assert.match(text, /the API has more than 1 connections/);
  events.destroy();
  await ended;
});
