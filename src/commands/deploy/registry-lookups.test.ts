import assert from "node:assert/strict";
import { it } from "node:test";
import { startFakeEngineApi } from "../../daemon/api/testing/fake-engine-api.ts";
import { until } from "../../lab/until.ts";
import { RegistryLookups } from "./registry-lookups.ts";

it("a slow registry delays no other image, and the CLI gets the answers that were asked ahead", async (t) => {
  const daemon = await startFakeEngineApi();
  t.after(() => daemon.stop());
  daemon.answers.set("GET /distribution/slow:1/json", [200]);
  daemon.answers.set("GET /distribution/nginx:latest/json", [200, "digest"]);
  const lookups = new RegistryLookups(daemon.host.slice("unix://".length));
  const [build, id] = ["weft.invalid/shop/web:1", "a".repeat(64)];
  void lookups.askAhead(["slow:1", build, id, "nginx", "nginx:latest", "a:1", "b:1", "c:1"]);
  await until(() => daemon.seen.length >= 5, { what: "the lookups" });
  assert.equal(String((await lookups.ask("docker.io/library/nginx:latest")).body), "digest");
  assert.deepEqual(daemon.seen.map(({ url }) => url.split("/")[2] ?? "").toSorted(), [
    "a:1",
    "b:1",
    "c:1",
    "nginx:latest",
    "slow:1",
  ]);
});
