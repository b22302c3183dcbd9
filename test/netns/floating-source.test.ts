/** A holder's own programs never get a floating address as their source, on the real kernel. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { describe, it, type TestContext } from "node:test";
import { NODE } from "../../src/lab/node-command.ts";
import { until } from "../../src/lab/until.ts";
import { whyNot } from "./datapath/lab.ts";
import { emptyNamespace } from "./kernel/empty-namespace.ts";

const USE_ADDRESS = join(import.meta.dirname, "floating/use-address.ts");
const [OWN, FLOATING] = ["192.168.99.100", "192.168.99.50"];

async function hostWith(t: TestContext, ...addresses: readonly string[]) {
  const namespace = await emptyNamespace();
  t.after(() => namespace[Symbol.dispose]());
  const { run, batch } = namespace;
  const links = ["lo", "eth0", "switch"].map((link) => `link set ${link} up`);
  const additions = addresses.map((address) => `address add dev eth0 ${address}`);
  batch("ip", ["link add eth0 type veth peer name switch", ...links, ...additions]);
  const tables = () => run("ip", "route", "show", "table", "all") + run("ip", "-o", "address");
  return {
    run,
    keeper: (verb: "add" | "remove", address: string) => run(...NODE, USE_ADDRESS, verb, address),
    /** As "local 192.168.99.100": whether the packets stay on the host, and their source. */
    way: (to: string) =>
      /^(local )?.* src (\S+)/
        .exec(run("ip", "route", "get", to))
        ?.slice(1)
        .join(""),
    /** The lines of the addresses and routes with this address. */
    traces: (address: string) =>
      tables()
        .split("\n")
        .filter((line) => line.split(/[ /]/).includes(address)),
  };
}

describe("a floating address on a link", { skip: whyNot(), concurrency: true }, () => {
  for (const [where, own, floating] of [
    ["in the host's subnet", `${OWN}/24`, FLOATING],
    ["outside of it", `${OWN}/24`, "10.77.0.1"],
    ["beside a single address with a peer", `${OWN} peer 192.168.99.1/32`, FLOATING],
    ["in a subnet with the scope link", "169.254.0.100/16 scope link", "169.254.0.50"],
    ["of IPv6", "fd99::100/64 nodad", "fd99::50"],
    ["of IPv6 outside of the subnet", "fd99::100/64 nodad", "fd77::1"],
  ] as const) {
    it(`${where} is reached from the host's own address, and leaves nothing behind`, async (t) => {
      const { keeper, way, traces } = await hostWith(t, own);
      for (const step of ["added", "renewed"]) {
        keeper("add", floating);
        assert.equal(way(floating), `local ${own.split(/[ /]/)[0]}`, step);
      }
      keeper("remove", floating);
      assert.deepEqual(traces(floating), []);
    });
  }

  it("that the link has with another prefix gets the same source", async (t) => {
    const lifetime = "valid_lft 300 preferred_lft 0";
    const earlier = [`${FLOATING}/32 ${lifetime}`, `fd99::50/128 nodad ${lifetime}`];
    const host = await hostWith(t, `${OWN}/24`, "fd99::100/64 nodad", ...earlier);
    await until(() => host.way("fd99::50") === "local fd99::50", { what: "the kernel's route" });
    for (const address of [FLOATING, "fd99::50"]) host.keeper("add", address);
    assert.deepEqual([FLOATING, "fd99::50"].map(host.way), [`local ${OWN}`, "local fd99::100"]);
    assert.doesNotMatch(host.traces(FLOATING).join(), /\/32/);
    assert.match(host.traces("fd99::50").join(), /local fd99::50 [^,]* expires/);
  });

  it("does not stay in the place of the host's own address when that changes", async (t) => {
    const { run, keeper, way } = await hostWith(t, `${OWN}/24`);
    run("sysctl", "-qw", "net.ipv4.conf.eth0.promote_secondaries=1");
    keeper("add", FLOATING);
    run("ip", "address", "add", "192.168.99.101/24", "dev", "eth0");
    run("ip", "address", "delete", `${OWN}/24`, "dev", "eth0");
    keeper("add", FLOATING);
    assert.deepEqual([FLOATING, "192.168.99.1"].map(way), [
      "local 192.168.99.101",
      "192.168.99.101",
    ]);
  });
});
