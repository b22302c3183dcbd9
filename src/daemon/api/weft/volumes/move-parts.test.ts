import assert from "node:assert/strict";
import { it } from "node:test";
import { diagnoser } from "../../../../manager/causes/diagnosis.ts";
import {
  mountOf,
  nodeWith,
  storeWith,
} from "../../../../manager/local-volumes/testing/stored-copies.ts";
import { findCluster } from "../../../../manager/store/queries/finders.ts";
import type { VolumeMove } from "../../../../shared/cluster/objects.ts";
import { packSource } from "../../../../shared/cluster/tasks/packs.ts";
import { makeOverlay, makeService } from "../../../../shared/cluster/testing/factories.ts";
import { createParts } from "./move-parts.ts";

function startMove() {
  const bind = (source: string, target: string) => ({ type: "bind", source, target }) as const;
  const mounts = [mountOf("data"), bind("/srv/keys", "/keys"), bind(packSource("conf"), "/conf")];
  const service = makeService({ task: { containerSpec: { image: "db", mounts } } });
  const [from, to] = [nodeWith("n1"), nodeWith("n2")];
  const tx = storeWith([from, to], [service]);
  const network = makeOverlay({ name: "move" });
  tx.put("network", network);
  const parts = createParts(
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
  const cluster = findCluster(tx) ?? assert.fail();
  tx.put("cluster", {
    ...cluster,
    volumeMoves: [{ parts, volumes: ["data"], phase: "preparing" } as unknown as VolumeMove],
  });
  return { tx, fetcher: tx.get("service", parts.fetchers[0] ?? "") ?? assert.fail() };
}

it("the service that fetches an image for a move does not count as held", () => {
  const { tx, fetcher } = startMove();
  const { condition, summary } = diagnoser(tx, Date.parse(fetcher.createdAt))(fetcher);
  assert.deepEqual(
    [condition, summary],
    ["stopped", "it only fetches an image for 'weft volume move'"],
  );
});

it("a move's target needs the service's paths of the host, but none for its project's files", () => {
  const needed = startMove().fetcher.spec.taskTemplate.containerSpec.mounts;
  assert.deepEqual(
    needed?.map(({ source }) => source),
    ["/srv/keys"],
  );
});
