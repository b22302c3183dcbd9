/** Every request that a real Engine 20.10 in swarm mode was seen to refuse, put to Weft. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { playCases, type Refusal } from "./recorded/play.ts";
import { LoopbackApi } from "./testing/loopback-api.ts";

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
