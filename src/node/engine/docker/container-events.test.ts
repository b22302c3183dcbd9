import assert from "node:assert/strict";
import { it } from "node:test";
import { UnavailableError } from "../../../base/errors.ts";
import { FakeClock } from "../../../base/testing/fake-clock.ts";
import type { EngineEvent } from "../engine.ts";
import { FakeEngineSocket } from "../testing/fake-engine-socket.ts";
import { ContainerEvents } from "./container-events.ts";

const START_NANOSECONDS = 1_700_000_000_000_000_000n;
const line = (Action: string, nanoseconds: bigint) =>
  `{"Type":"container","Action":"${Action}","Actor":{"ID":"c1","Attributes":{"weft.task.id":"t1","signal":"15"}},"timeNano":${nanoseconds}}\n`;

it("reads changes of Weft's containers, and continues after the last one when the Engine was away", async () => {
  await using engine = await FakeEngineSocket.serve((_, response) => {
    response.write(line("start", START_NANOSECONDS + 1_000_000_512n));
    response.write(line("health_status: healthy", START_NANOSECONDS + 2_000_000_768n));
    response.end(line("exec_start", START_NANOSECONDS + 1n));
  });
  const events = new ContainerEvents(engine.client, new FakeClock());
  const received: EngineEvent[] = [];
  for (let times = 0; times < 2; times += 1) {
    await assert.rejects(async () => {
      for await (const event of events.read(new AbortController().signal)) received.push(event);
    }, UnavailableError);
  }
  assert.deepEqual(
    received.slice(0, 2).map(({ kind }) => kind),
    ["start", "health"],
  );
  assert.equal(engine.asked[0]?.query.get("since"), "1699999999.999999744");
  // Not after the last event: its stamp may have been rounded up by as much.
  assert.equal(engine.asked[1]?.query.get("since"), "1700000002.000000512");
});

it("reports the last event once, although the Engine repeats it after a reconnect", async () => {
  await using engine = await FakeEngineSocket.serve((_, response) => {
    response.end(line("kill", START_NANOSECONDS + 1_000_000_512n));
  });
  const events = new ContainerEvents(engine.client, new FakeClock());
  const received: EngineEvent[] = [];
  for (let times = 0; times < 2; times += 1) {
    await assert.rejects(async () => {
      for await (const event of events.read(new AbortController().signal)) received.push(event);
    }, UnavailableError);
  }
  assert.deepEqual(received, [{ taskID: "t1", containerID: "c1", kind: "signal", signal: "15" }]);
});

it("reports missed events, and each only once", async () => {
  await using engine = await FakeEngineSocket.serve((_, response) => {
    response.end(line("kill", START_NANOSECONDS + 1_000_000_512n));
  });
  const events = new ContainerEvents(engine.client, new FakeClock());
  assert.deepEqual(
    (await events.missed()).map(({ kind }) => kind),
    ["signal"],
  );
  assert.match(engine.asked[0]?.query.get("until") ?? "", /^\d+\.\d{9}$/);
  assert.deepEqual(await events.missed(), []);
});

it("reports a prune of volumes, which has no event for each volume", async () => {
  await using engine = await FakeEngineSocket.serve((_, response) => {
    const { event } = JSON.parse(engine.asked[0]?.query.get("filters") ?? "");
    const pruned = (Type: string) =>
      `{"Type":"${Type}","Action":"prune","Actor":{"ID":"","Attributes":{"reclaimed":"0"}},"timeNano":${START_NANOSECONDS}}\n`;
    response.end(event.includes("prune") ? pruned("container") + pruned("volume") : "");
  });
  const events = new ContainerEvents(engine.client, new FakeClock());
  assert.deepEqual(await events.missed(), [{ kind: "volume" }]);
});
