import assert from "node:assert/strict";
import { test } from "node:test";
import { curlLoss, h2loadLosses, isH2loadAnswer } from "./outputs.ts";

test("curl loses a request with an error, also after the headers, or with a balancer's status", () => {
  const losses = ["0 200", "52 000", "18 200", "0 502"].map(curlLoss);
  assert.deepEqual(losses, [undefined, "error 52", "error 18", "status 502"]);
});

test("only status 200 is a good answer of h2load", () => {
  assert.equal(isH2loadAnswer("[stream_id=3] :status: 200"), true);
  assert.equal(isH2loadAnswer("[stream_id=3] :status: 502"), false);
  assert.equal(isH2loadAnswer("[stream_id=3] content-length: 200"), false);
});

test("h2load loses the requests that it sent in vain, or one if it could not connect", () => {
  const summary = (started: number, succeeded: number) =>
    `requests: 10000 total, ${started} started, ${started} done, ${succeeded} succeeded, ${10_000 - succeeded} failed`;
  assert.equal(h2loadLosses(summary(12, 12)), 0);
  assert.equal(h2loadLosses(summary(12, 11)), 1);
  assert.equal(h2loadLosses(summary(0, 0)), 1);
  assert.throws(() => h2loadLosses("invalid URI"), /no summary:\ninvalid URI/);
});
