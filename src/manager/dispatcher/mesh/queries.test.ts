/** Addresses at which a node's endpoints are probed. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { NodeID } from "../../../base/ids.ts";
import type { NetworkAttachment } from "../../../shared/cluster/objects.ts";
import {
  makeAttachment,
  makeNetwork,
  makeNode,
  makeOverlay,
  makeTask,
} from "../../../shared/cluster/testing/factories.ts";
import { createMemoryStore } from "../../store/testing/memory-store.ts";
import { runningEndpoints } from "./queries.ts";

const INGRESS = makeNetwork({ id: "ingress-id" });
const LAN = makeOverlay({ id: "lan-id", name: "lan" });

function placeIn(network: typeof INGRESS, address: string): NetworkAttachment {
  return { network: { id: network.id, name: network.spec.name }, addresses: [address] };
}

test("a task with a published port is probed itself, and its host answers for all others", async () => {
  const store = createMemoryStore();
  await store.update((tx) => {
    for (const network of [INGRESS, LAN]) tx.put("network", network);
    for (const [at, id] of ["n1", "n2", "n3"].entries()) {
      tx.put("node", makeNode({ id, index: at + 1, ingressAddress: `10.255.0.${at + 2}` }));
    }
    const published = [placeIn(LAN, "10.0.1.5/24"), placeIn(INGRESS, "10.255.0.9/16")];
    const inner = [placeIn(LAN, "10.0.1.6/24")];
    const on1 = { nodeID: "n1", serviceID: "s" };
    tx.put("task", makeTask({ ...on1, id: "both", networksAttachments: published }));
    tx.put("task", makeTask({ ...on1, id: "inner", networksAttachments: inner }));
    tx.put("task", makeTask({ ...on1, id: "alone", networksAttachments: [] }));
    const starting = { state: "starting", networksAttachments: inner } as const;
    tx.put("task", makeTask({ ...on1, ...starting, id: "early" }));
    tx.put("task", makeTask({ ...on1, nodeID: "n2", id: "else", networksAttachments: inner }));
    tx.put("attachment", makeAttachment({ id: "mine", nodeID: "n1" as NodeID }));
  });
  const askedOn = (nodeID: string) =>
    Object.fromEntries(
      runningEndpoints(store.view(), nodeID).map(({ taskID, address }) => [taskID, address]),
    );
  assert.deepEqual(askedOn("n3"), { n3: "10.255.0.4" }, "a host that runs nothing leads clients");
  const host = "10.255.0.2";
  assert.deepEqual(askedOn("n1"), { both: "10.255.0.9", inner: host, alone: host, mine: host });
});
