import assert from "node:assert/strict";
import { test } from "node:test";
import { attribute, find, messagesIn, nested } from "../netlink/message.ts";
import { AF_INET } from "../system/sockets.ts";
import { CTA_ID, CTA_TUPLE_IP, CTA_TUPLE_ORIG, CTA_TUPLE_REPLY } from "./ctnetlink.ts";
import { flowDeletionMessage } from "./ctnetlink-messages.ts";
import { listedFlow } from "./listed-flows.ts";

/** Length of the header after netlink's own. */
const FAMILY_BYTES = 4;

test("a flow is deleted by whose answers it has: a client's next one from the same port may have its id", () => {
  const addresses = (from: number, to: number) =>
    nested(CTA_TUPLE_IP, [
      attribute(1, Buffer.from([10, 255, 0, from])),
      attribute(2, Buffer.from([192, 168, 99, to])),
    ]);
  const flow = Buffer.concat([
    nested(CTA_TUPLE_ORIG, [addresses(200, 101)]),
    nested(CTA_TUPLE_REPLY, [addresses(31, 200)]),
    attribute(CTA_ID, Buffer.from([1, 2, 3, 4])),
  ]);
  const [listed] = listedFlow(flow, { at: 0, end: flow.length });
  assert(listed !== undefined);
  assert.equal(listed.family, AF_INET);
  const message = flowDeletionMessage(listed, 7);
  const [only] = messagesIn(message);
  assert(only !== undefined);
  const attributes = { at: only.body.at + FAMILY_BYTES, end: only.body.end };
  assert.equal(find(message, attributes, CTA_TUPLE_ORIG), undefined);
  const reply = find(message, attributes, CTA_TUPLE_REPLY);
  assert.deepEqual(message.subarray(reply?.at, reply?.end), addresses(31, 200));
});
