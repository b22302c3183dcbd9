import assert from "node:assert/strict";
import { test } from "node:test";
import { create, toBinary } from "@bufbuild/protobuf";
import { AgentFrameSchema } from "../gen/weft_pb.ts";
import { countFields } from "./field-count.ts";

test("fields are counted in messages within messages too, known or not, and not far beyond the bound", () => {
  const problem = { protocol: "tcp", publishedPort: 80, reason: "taken" };
  const value = { portProblems: { problems: Array.from({ length: 100 }, () => problem) } };
  const frame = toBinary(
    AgentFrameSchema,
    create(AgentFrameSchema, { kind: { case: "report", value } }),
  );
  assert.equal(countFields(AgentFrameSchema, frame, 1_000), 1 + 1 + 100 * 4);
  assert.equal(countFields(AgentFrameSchema, frame, 10), 11);
  // An unknown field with number 15 and an empty value.
  const unknown = Buffer.alloc(50, Buffer.of(0x7a, 0));
  assert.equal(countFields(AgentFrameSchema, unknown, 1_000), 25);
  assert.throws(() => countFields(AgentFrameSchema, frame.subarray(0, -1), 1_000));
});
