import assert from "node:assert/strict";
import { it } from "node:test";
import { createLogger } from "../../../base/logger.ts";
import { desired } from "../desired/desired.ts";
import { makeFacts, makeView } from "../testing/datapath-views.ts";
import { Host, type HostComponents } from "./host.ts";

it("logs a problem of the host once, and its end", () => {
  const logged: string[] = [];
  const host = new Host({
    firewalls: { problems: () => [] },
    log: createLogger({ write: (line) => void logged.push(line.replace(/^time=\S+ /, "")) }),
    mayForward: () => true,
  } as unknown as HostComponents);
  const view = makeView();
  const { underlayAddress: address } = view.self;
  const problem = `no link of this host has ${address}, which is this node's address for its peers`;
  for (const owners of [new Map(), new Map(), new Map([[address, { link: "eth0", mtu: 1500 }]])]) {
    host.update({
      owners,
      addresses: new Map(),
      outer: new Set(),
      bridges: new Set(),
      innerBridges: new Set(),
      markRules: [],
      mayJump: true,
      replyPriority: 999,
      taskMTUs: new Map(),
    });
    host.reportHostProblems(view, makeFacts(view));
  }
  assert.deepEqual(logged, [
    `level=warn msg="a problem of this host affects the mesh" problem="${problem}"\n`,
    `level=info msg="a problem of this host is solved" problem="${problem}"\n`,
  ]);
});

it("keeps the tunnel's MTU while no link has its address, also with encryption", async () => {
  const host = new Host({
    settings: { readIPv6: async () => ({}) },
    firewalls: {},
    mayForward: () => true,
    isForwardingLeft: () => false,
  } as unknown as HostComponents);
  for (const view of [makeView(), makeView({ encrypted: true })]) {
    const { network } = desired(view, { ...makeFacts(view), uplinkMTU: 1400 });
    assert.equal((await host.facts(view, network, new Set(), new Set())).uplinkMTU, 1400);
  }
});
