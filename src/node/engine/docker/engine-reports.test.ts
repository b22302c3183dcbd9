import assert from "node:assert/strict";
import { it } from "node:test";
import { FakeClock } from "../../../base/testing/fake-clock.ts";
import { FakeEngineSocket } from "../testing/fake-engine-socket.ts";
import { ContainerEvents } from "./container-events.ts";
import { ENGINE_EVENTS } from "./engine-reports.ts";

/** As the Engine sends them. */
const ACTIONS = {
  container: [
    ...["archive-path", "attach", "checkpoint", "commit", "copy", "create", "destroy", "detach"],
    ...["die", "exec_create: sh", "exec_detach", "exec_die", "exec_start: sh", "export"],
    ...["extract-to-dir", "health_status: healthy", "kill", "oom", "pause", "prune", "rename"],
    ...["resize", "restart", "start", "stop", "top", "unpause", "update"],
  ],
  volume: ["create", "destroy", "mount", "prune", "unmount"],
  network: ["connect", "create", "destroy", "disconnect", "prune", "remove", "update"],
} as const;

const EFFECTS: Readonly<Record<string, string>> = {
  "container destroy": "remove",
  "container die": "die",
  "container health_status: healthy": "health",
  "container kill": "signal",
  "container oom": "oom",
  "container pause": "pause",
  "container start": "start",
  "container unpause": "unpause",
  "volume create": "volume",
  "volume destroy": "volume",
  "volume prune": "volume",
  "volume unmount": "volume",
};

const nameOf = (action: string) => action.split(":")[0] ?? "";

for (const Type of ["container", "volume", "network"] as const) {
  it(`the table has each event of a ${Type}`, () => {
    assert.deepEqual(Object.keys(ENGINE_EVENTS[Type]).sort(), ACTIONS[Type].map(nameOf));
  });

  for (const Action of ACTIONS[Type]) {
    const effect = EFFECTS[`${Type} ${Action}`];
    it(`a ${Type}'s event "${Action}" has ${effect ? `the effect ${effect}` : "no effect"}`, async () => {
      const Actor = { ID: "one", Attributes: { "weft.task.id": "t1" } };
      await using engine = await FakeEngineSocket.serve((_, response) =>
        response.end(`${JSON.stringify({ Type, Action, Actor })}\n`),
      );
      const events = await new ContainerEvents(engine.client, new FakeClock()).missed();
      assert.deepEqual(
        events.map(({ kind }) => kind),
        effect === undefined ? [] : [effect],
      );
      const { type, event } = JSON.parse(engine.asked[0]?.query.get("filters") ?? "");
      if (effect !== undefined) assert.ok(type.includes(Type) && event.includes(nameOf(Action)));
    });
  }
}
