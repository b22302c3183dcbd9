import assert from "node:assert/strict";
import { it } from "node:test";
import {
  mountOf,
  nodeWith,
  storeWith,
} from "../../../../manager/local-volumes/testing/stored-copies.ts";
import { packSource } from "../../../../shared/cluster/tasks/packs.ts";
import { makeOverlay, makeService } from "../../../../shared/cluster/testing/factories.ts";
import { createParts } from "./move-parts.ts";

it("a move's target needs the service's paths of the host, but none for its project's files", () => {
  const bind = (source: string, target: string) => ({ type: "bind", source, target }) as const;
  const mounts = [mountOf("data"), bind("/srv/keys", "/keys"), bind(packSource("conf"), "/conf")];
  const service = makeService({ task: { containerSpec: { image: "db", mounts } } });
  const [from, to] = [nodeWith("n1"), nodeWith("n2")];
  const tx = storeWith([from, to], [service]);
  const network = makeOverlay({ name: "move" });
  tx.put("network", network);
  const { fetchers } = createParts(
    tx,
    {
      volumes: ["data"],
      from: { nodeID: from.id, name: "n1" },
      to: { nodeID: to.id, name: "n2" },
    },
    {
      name: "move",
      network: network.id,
      identity: "key",
      image: "rsync",
      pin: undefined,
      now: service.createdAt,
    },
  );
  const needed = tx.get("service", fetchers[0] ?? "")?.spec.taskTemplate.containerSpec.mounts;
  assert.deepEqual(
    needed?.map(({ source }) => source),
    ["/srv/keys"],
  );
});
