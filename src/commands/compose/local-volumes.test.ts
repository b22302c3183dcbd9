import assert from "node:assert/strict";
import { it } from "node:test";
import type { Json } from "../../base/data/decode.ts";
import type { Labels } from "../../shared/cluster/objects.ts";
import { checkLabels } from "../../shared/cluster/testing/label-checks.ts";
import { isComposeService } from "../../shared/cluster/volumes/project-mounts.ts";
import { converted } from "./testing/conversion.ts";

const volumes = {
  a: { name: "shop_a" },
  b: { name: "shop_b" },
  sameAsA: { name: "shop_a" },
  outer: { name: "outer", external: true },
  slots: { name: "data-{{.Task.Slot}}" },
  nfs: { name: "shop_nfs", driver_opts: { type: "nfs", o: "addr=192.0.2.9", device: ":/srv" } },
};

const using = (sources: string, deploy: Json = {}) => ({
  volumes: sources.split(" ").map((source) => ({ type: "volume", source, target: `/${source}` })),
  deploy,
});
const on = (...constraints: readonly string[]) => ({ placement: { constraints } });
const lostOf = (services: Record<string, Json>) => converted(services, { volumes }).lost;

it("a service stays with its local volume, unless the file says otherwise", () => {
  const labelsOf = (web: Json) => converted({ web }, { volumes }).at("services/web/deploy/labels");
  const mark = { "com.docker.compose.service": "web" };
  for (const source of ["a", "outer", "slots"]) {
    assert.deepEqual(labelsOf(using(source)), { ...mark, "weft.volumes": "stay" });
  }
  checkLabels(labelsOf(using("a")) as Labels);
  assert.deepEqual(labelsOf(using("nfs")), mark);
  assert.deepEqual(labelsOf(using("a", { mode: "global" })), mark);
  assert.deepEqual(labelsOf({ volumes: [{ type: "volume", target: "/a" }] }), mark);
  const labels = { "weft.failover.after": "0" };
  assert.deepEqual(labelsOf(using("a", { labels })), { ...mark, ...labels });
});

it("services that share volumes need no constraint", () => {
  assert.deepEqual(lostOf({ x: using("a"), y: using("b"), z: using("sameAsA b") }), []);
  assert.deepEqual(lostOf({ x: using("a"), y: using("a b"), z: using("sameAsA b") }), []);
  assert.deepEqual(lostOf({ x: using("a nfs"), y: using("b nfs", on("node.role==manager")) }), []);
});

it("services that may start apart are listed, until they name one node", () => {
  const all = ["x.volumes", "y.volumes", "z.volumes"];
  const z = using("sameAsA b", on("node.role==manager"));
  assert.deepEqual(lostOf({ x: using("a"), y: using("b"), z }), all);
  assert.deepEqual(
    lostOf({ x: using("a"), y: using("a", on("node.hostname==n1")) }),
    all.slice(0, 2),
  );
  const x = using("a", on("node.role==manager", "node.hostname == n1"));
  const pinned = on("node.hostname==n1");
  assert.deepEqual(lostOf({ x, y: using("b", pinned), z: using("a b", pinned) }), []);
});

it("a platform counts as a constraint", () => {
  const x = { ...using("a"), platform: "linux/arm64" };
  assert.deepEqual(lostOf({ x, y: using("a") }), ["x.volumes", "y.volumes"]);
  assert.deepEqual(lostOf({ x, y: x }), []);
});

it("a global service shares a local volume only with other global ones", () => {
  const global = using("a", { mode: "global" });
  assert.deepEqual(lostOf({ x: using("a"), y: global }), ["x.volumes", "y.volumes"]);
  assert.deepEqual(lostOf({ x: global, y: global }), []);
});

it("replicas need no constraint, because their mark makes them share a copy", () => {
  const { at, lost } = converted({ x: using("a", { replicas: 2 }) }, { volumes });
  assert.deepEqual(lost, []);
  assert.ok(isComposeService(at("services/x/deploy/labels") as Labels));
});
