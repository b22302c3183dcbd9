import assert from "node:assert/strict";
import { test } from "node:test";
import { makeFacts, makeService, makeView } from "../testing/datapath-views.ts";
import { attachPoints, NO_ATTACH_POINTS } from "./attach-points.ts";

const HOST = { outer: ["eth0", "docker0"], bridges: new Set(["docker0"]), markRules: [] };

const localLinks = [{ address: "10.255.0.9", link: "wv9" }];

test("each link has the program of who comes by it", () => {
  const view = makeView({ services: [makeService(8080)], localLinks });
  const points = attachPoints({ view, facts: makeFacts(view) }, HOST);
  assert.deepEqual(Object.fromEntries(points.ingress), {
    eth0: "weft_client",
    docker0: "weft_client",
    wv9: "weft_task",
    weft0: "weft_tunnel",
  });
  assert.deepEqual(Object.fromEntries(points.egress), { weft0: "weft_out" });
});

test("a host with overlay networks only has the program for their tunnels", () => {
  const view = makeView({
    overlayLinks: [{ vni: 4097, address: "10.0.1.5", link: "wo1", sandbox: "" }],
  });
  const { ingress, egress } = attachPoints({ view, facts: makeFacts(view) }, HOST);
  assert.deepEqual(Object.fromEntries(ingress), { eth0: "weft_client", docker0: "weft_client" });
  assert.equal(egress.size, 0);
});

test("a host that publishes nothing, or whose conntrack is strict, has none", () => {
  const idle = makeView();
  assert.deepEqual(attachPoints({ view: idle, facts: makeFacts(idle) }, HOST), NO_ATTACH_POINTS);
  const view = makeView({ services: [makeService(8080)], localLinks });
  const facts = { ...makeFacts(view), isOffloading: false };
  assert.deepEqual(attachPoints({ view, facts }, HOST), NO_ATTACH_POINTS);
});
