import assert from "node:assert/strict";
import { test } from "node:test";
import { ConflictError, NotFoundError, SystemError, UnavailableError } from "../errors.ts";
import { errorOfStatus, statusOf } from "./http-status.ts";

test("an error has the same class after it was sent as an HTTP status", () => {
  for (const error of [
    new NotFoundError("no"),
    new ConflictError("no"),
    new UnavailableError("no"),
  ]) {
    const received = errorOfStatus(statusOf(error), error.message);
    assert.deepEqual([received.constructor, received.message], [error.constructor, "no"]);
  }
});

test("an unknown error is a server error on both sides", () => {
  assert.equal(statusOf(new TypeError("broken")), 500);
  for (const status of [0, 302, 418, 500]) {
    assert.ok(errorOfStatus(status, "what?") instanceof SystemError, `${status}`);
  }
});
