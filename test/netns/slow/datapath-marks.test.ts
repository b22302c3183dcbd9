/**
 * Clients without a route from the task's host, such as IPv4 clients of a host with only IPv6. Another node has
 * forwarded their packets.
 */
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { until } from "../../../src/lab/until.ts";
import { CLIENT, type Host, inNamespace, Lab, type Place, whyNot } from "../datapath/lab.ts";
import { Mesh } from "../datapath/mesh.ts";

const FAR_CLIENT = "203.0.113.9";
const TASKS = [{ name: "b1", host: "h2", address: "10.255.0.10" }] as const;
const PORT = 8080;

describe("a client without a route from the task's host", { skip: whyNot() }, () => {
  let lab: Lab;
  let mesh: Mesh;
  let client: Place;
  let entry: Host;

  before(async () => {
    lab = await Lab.make();
    mesh = new Mesh(lab, TASKS);
    entry = lab.host("h1");
    await mesh.startTasks();
    mesh.publish(PORT, ["b1"]);
    client = await lab.client("client", CLIENT);
    const ip = (...args: readonly string[]) => inNamespace(client.namespace, ["ip", ...args]);
    await ip("addr", "add", `${FAR_CLIENT}/32`, "dev", "lo");
    await ip("route", "add", entry.address, "dev", "eth0", "src", FAR_CLIENT);
    await entry.run("ip", "route", "add", FAR_CLIENT, "via", CLIENT);
    await mesh.apply();
    await lab.host("h2").watch();
  });
  after(async () => await lab[Symbol.asyncDispose]());

  for (const filter of ["0", "1", "2"]) {
    it(`is answered with rp_filter ${filter} for all links`, async () => {
      const host = lab.host("h2");
      await host.run("sysctl", "-qw", `net.ipv4.conf.all.rp_filter=${filter}`);
      // The daemon follows the setting by itself.
      const isFollowed = async () => {
        const marks = await host.run("sysctl", "-n", "net.ipv4.conf.weft0.src_valid_mark");
        return marks.trim() === (filter === "0" ? "0" : "1");
      };
      await until(isFollowed, { what: "the tunnel's settings to follow" });
      await host.rest();
      for (const protocol of ["tcp", "udp"] as const) {
        const answer = await client.ask({ protocol, address: entry.address, port: PORT });
        assert.equal(answer, `b1 ${FAR_CLIENT}`);
      }
      assert.deepEqual(await host.audit(), []);
    });
  }
});
