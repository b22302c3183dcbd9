import assert from "node:assert/strict";
import { test } from "node:test";
import { testApi } from "../testing/test-api.ts";

const api = testApi();

test("the section Swarm has the node's address, and its problem after the manager's", async () => {
  const status = { ...api.backend.status(), error: "No leader." };
  api.backend.status = () => status;
  api.backend.address = () => ({ nodeAddr: "192.0.2.1", problem: "The address is lost." });
  assert.partialDeepStrictEqual(await api.get("/weft/node"), {
    NodeAddr: "192.0.2.1",
    Error: "No leader. The address is lost.",
  });
});
