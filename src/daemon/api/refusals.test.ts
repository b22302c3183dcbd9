/** Every request that a real Engine 20.10 in swarm mode was seen to refuse, put to Weft. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { describe, test } from "node:test";
import { playCases, type Refusal } from "./recorded/play.ts";
import { LoopbackApi } from "./testing/loopback-api.ts";
import { testApi } from "./testing/test-api.ts";

/** Weft describes a syntax error in JSON in other words than Go. */
function withoutWording(refusal: Refusal, syntaxError: RegExp): Refusal {
  return { ...refusal, message: refusal.message.replace(syntaxError, "a syntax error") };
}

test("Weft refuses the same requests as a real Engine, and they change nothing", async () => {
  const recorded = JSON.parse(
    readFileSync(new URL("recorded/refusals.json", import.meta.url), "utf8"),
  ) as readonly Refusal[];
  await using api = await LoopbackApi.start();
  const { engine, backend, host } = api;
  engine.answers.set("GET /networks/zzz", [404, '{"message":"network zzz not found"}']);
  const played = await playCases(host);
  assert.equal(played.length, recorded.length, "record the cases again");
  assert.deepEqual(
    played.map((refusal) => withoutWording(refusal, /^invalid JSON: \w.*/s)),
    recorded.map((refusal) => withoutWording(refusal, /^(invalid character '.*|unexpected EOF)$/s)),
  );
  const names = backend.store
    .view()
    .list("service")
    .map((service) => service.spec.name);
  assert.deepEqual(
    [...names].sort((a, b) => a.localeCompare(b)),
    ["hm", "web"],
  );
});

describe("the refusal of a body at Weft's own paths", () => {
  const api = testApi();
  const move = { Volume: "data", Image: "rsync", Identity: "key" };
  const cases: readonly (readonly [path: string, body: unknown, message: RegExp])[] = [
    ["runs?service=web", {}, /^invalid Command: it is missing$/],
    ["runs?service=web", { Command: [] }, /^invalid Command: it is empty$/],
    ["runs?service=web", { Command: ["sh"], Env: ["hunter2"] }, /^invalid Env: .* NAME=VALUE$/],
    [
      "runs?service=web",
      { Command: ["sh"], Terminal: { Rows: 1e5 } },
      /^invalid Terminal.Rows: it is above/,
    ],
    ["volumes/moves", { ...move, Image: "A B" }, /^invalid Image: it is no image's name$/],
    ["volumes/moves", { ...move, Pin: { id: "a" } }, /^invalid Pin.id: it is no image's ID$/],
    // A deploy without services would prune them all.
    [
      "stacks/shop/releases",
      { Services: {}, Prune: true },
      /unmarshal object into .*\.Services of/,
    ],
    ["stacks/shop/plan", [], /unmarshal array into Go value/],
  ];

  test("names the field and the cause", async () => {
    await api.post("/services/create", {
      Name: "web",
      TaskTemplate: { ContainerSpec: { Image: "web" } },
    });
    for (const [path, body, expected] of cases) {
      const init = { method: "POST", body: JSON.stringify(body) };
      const [status, message] = await api.refusal(`/weft/${path}`, init);
      assert.match(message, expected);
      assert.equal(status, 400);
    }
  });
});
