/** Weft's rules in the chains of a real Engine with default settings. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { describe, it } from "node:test";
import type { Host } from "../../src/lab/host.ts";
import { Lab } from "../../src/lab/lab.ts";
import { NODE } from "../../src/lab/node-command.ts";
import { labUnavailable } from "../../src/lab/requirements.ts";
import type { MeshView } from "../../src/node/datapath/desired/mesh-view.ts";
import { viewToJSON } from "./datapath/view-json.ts";

const DAEMON = join(import.meta.dirname, "datapath", "daemon.ts");
const MEMO = "/run/weft-datapath-test.json";

describe("beside an Engine", { skip: (await labUnavailable()) ?? false }, () => {
  it("its FORWARD chain lets the mesh through, also after its restart", async () => {
    await using lab = await Lab.create({ hosts: 1, clients: 0 });
    const host = lab.host(1);
    const before = await host.execOk(["iptables", "-S"]);
    assert.match(before, /^-P FORWARD DROP/m);

    await tell(host, { call: "apply", view: viewToJSON(viewOf(host)) });
    await assertPlaced(host);

    await host.restartEngine();
    await tell(host, { call: "apply", view: viewToJSON(viewOf(host)) }, { call: "audit" });
    await assertPlaced(host);

    await tell(host, { call: "reset" });
    const after = await host.execOk(["iptables", "-S"]);
    assert.equal(after, before);
  });
});

/** The Engine's own rules come first, and decide which ports of its containers a task reaches. */
async function assertPlaced(host: Host): Promise<void> {
  const listed = await host.execOk(["iptables", "-S"]);
  assert.match(listed, /^-A FORWARD -j DOCKER-USER$.*^-A FORWARD -j WEFT-FORWARD$/ms);
  assert.match(
    listed,
    /^-A WEFT-FORWARD -o docker0 -j RETURN$.*^-A WEFT-FORWARD -i wv\+ -j ACCEPT$/ms,
  );
}

/** Runs these calls in a daemon of their own on the host. */
async function tell(host: Host, ...calls: readonly unknown[]): Promise<void> {
  const stdin = calls.map((call) => `${JSON.stringify(call)}\n`).join("");
  const printed = await host.execOk([...NODE, DAEMON, MEMO], { stdin });
  assert.doesNotMatch(printed, /"error"/);
}

function viewOf(host: Host): MeshView {
  return {
    revision: 1,
    self: {
      nodeID: host.name,
      index: 1,
      underlayAddress: host.ip,
      overlayAddress: "10.255.0.2",
      addresses: [host.ip],
    },
    peers: [],
    subnet: "10.255.0.0/16",
    vni: 4096,
    dataPathPort: 4789,
    services: [],
    networks: [],
    hostPorts: [],
    localLinks: [],
    overlayLinks: [],
    reservedPorts: new Set(),
  };
}
