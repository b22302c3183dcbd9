/** In a large cluster, only the packets of tasks pass the routing rules for the nodes. */
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { until } from "../../../src/lab/until.ts";
import { JUMP_PEERS_MIN } from "../../../src/node/datapath/desired/reply-routes.ts";
import { CLIENT, type Host, LAN, Lab, type Place, SUBNET6, whyNot } from "../datapath/lab.ts";
import { Mesh } from "../datapath/mesh.ts";

const PORT = 8080;
const JUMP = /^998:\s+not from 10\.255\.0\.0\/16 goto 1000\s*\n(999:.*\n)+1000:.* nop/m;

describe("a host with many peers", { skip: whyNot() }, () => {
  let lab: Lab;
  let host: Host;
  let client: Place;
  const hasJump = async () => JUMP.test(await host.run("ip", "rule"));

  before(async () => {
    lab = await Lab.make(["h1", "h2"]);
    [host, client] = [lab.host("h2"), await lab.client("client", CLIENT)];
    const mesh = new Mesh(lab, [{ name: "b1", host: "h2", address: "10.255.0.10" }]);
    await mesh.startTasks();
    mesh.publish(PORT, ["b1"]);
    await mesh.apply();
    const view = mesh.view(host);
    const absent = Array.from({ length: JUMP_PEERS_MIN }, (_, at) => 10 + at).map((index) => ({
      nodeID: `h${index}`,
      index,
      underlayAddress: `${LAN}.${index}`,
      overlayAddress: `10.255.1.${index}`,
      addresses: [`${LAN}.${index}`],
    }));
    await host.apply({ ...view, subnet6: SUBNET6, peers: [...view.peers, ...absent] });
  });
  after(async () => await lab[Symbol.asyncDispose]());

  it("jumps over their rules, and its tasks answer through the entry node", async () => {
    assert.match(await host.run("ip", "rule"), JUMP);
    assert.match(await host.run("ip", "-6", "rule"), /^998:\s+not from \S+ goto 1000\s*$/m);
    for (const protocol of ["tcp", "udp"] as const) {
      const answer = await client.ask({ protocol, address: lab.host("h1").address, port: PORT });
      assert.equal(answer, `b1 ${CLIENT}`);
    }
    assert.deepEqual(await host.audit(), []);
  });

  it("restores both ends of the jump", async () => {
    for (const priority of ["998", "1000"]) {
      await host.run("ip", "rule", "delete", "priority", priority);
      assert.deepEqual(await host.audit(), [
        `routing rule with priority ${priority} was missing or different`,
      ]);
      assert.ok(await hasJump());
    }
  });

  it("skips no rule of another program", async () => {
    const rule = ["priority", "999", "to", `${LAN}.77`, "prohibit"];
    const isProhibited = () =>
      host.run("ip", "route", "get", `${LAN}.77`).then(
        () => false,
        () => true,
      );
    await host.run("ip", "rule", "add", ...rule);
    assert.equal(await isProhibited(), false, "the jump works");
    assert.deepEqual(await host.audit(), []);
    assert.equal(await isProhibited(), true);
    await host.watch();
    await host.rest();
    await host.run("ip", "rule", "delete", ...rule);
    await until(hasJump, { what: "the jump to return" });
  });

  it("keeps no rule after it has left", async () => {
    await host.killDaemon();
    await host.reset();
    for (const family of ["-4", "-6"])
      assert.doesNotMatch(await host.run("ip", family, "rule"), /^(99\d|1000):/m);
  });
});
