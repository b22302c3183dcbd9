/**
 * An encrypted overlay network on two hosts as namespaces. On a kernel without WireGuard, only the tests run that no
 * packet leaves unencrypted.
 */
import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { after, before, describe, it } from "node:test";
import { runTool, type ToolResult } from "../../../src/kernel/system/run.ts";
import { NODE } from "../../../src/lab/node-command.ts";
import { until } from "../../../src/lab/until.ts";
import { KEY_NAMESPACE } from "../../../src/node/datapath/desired/encrypted-underlay.ts";
import type { AppliedKeys } from "../../../src/node/datapath/encryption/encrypted-tunnels.ts";
import { tunnelName } from "../../../src/shared/mesh/overlay-links.ts";
import { hasWireGuard } from "../../support/wireguard.ts";

const TUNNEL = tunnelName(4_098);
const NAMES = [1, 2].map((index) => `encrypted${process.pid}-h${index}`);
/** Text of the pings. */
const TEXT = "READABLE";
const PATTERN = Buffer.from(TEXT).toString("hex");
/** That of a packet in VXLAN in WireGuard over Ethernet. */
const MTU = { IPv4: 1_390, IPv6: 1_350 };
/** As a host's firewall that opens the documented port only. */
const FIREWALL = `table inet host { chain input { type filter hook input priority 0; policy drop;
  udp dport 4789 accept; icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert } accept; }; }`;

async function sh(...argv: readonly [string, ...string[]]): Promise<string> {
  const { status, stdout, stderr } = await runTool(argv[0], argv.slice(1));
  assert.equal(status, 0, `${argv.join(" ")}: ${stderr}`);
  return stdout;
}

class Host {
  readonly #index: number;
  readonly address: string;
  readonly #process: ChildProcess;
  readonly #answers: AsyncIterator<string>;
  keys: AppliedKeys = { keys: [], sendsWith: 0, isWaiting: true };

  constructor(index: number, addressOf: (index: number) => string) {
    this.#index = index;
    this.address = addressOf(index);
    const script = join(import.meta.dirname, "../encryption/host.ts");
    const args = [script, `${index}`, addressOf(index), addressOf(3 - index)];
    // Each host has its own named namespaces.
    const own = 'mount -t tmpfs tmpfs /run/netns && exec "$@"';
    this.#process = spawn(
      "ip",
      [
        ...["netns", "exec", NAMES[index - 1] ?? "", "unshare", "--mount"],
        ...["sh", "-c", own, "sh", ...NODE, ...args],
      ],
      { stdio: ["pipe", "pipe", "inherit"] },
    );
    assert.ok(this.#process.stdout);
    this.#answers = createInterface({ input: this.#process.stdout })[Symbol.asyncIterator]();
  }

  async ask<T = unknown>(request: Readonly<Record<string, unknown>>): Promise<T> {
    this.#process.stdin?.write(`${JSON.stringify(request)}\n`);
    const { value: line } = await this.#answers.next();
    const { value, error } = JSON.parse(line ?? "{}");
    if (error !== undefined) throw new Error(error);
    return value as T;
  }

  /** The exit status of a ping from this host's container to the other one. */
  async ping(...options: readonly string[]): Promise<ToolResult> {
    const target = `10.0.1.${13 - this.#index}`;
    const argv = ["ip", "netns", "exec", "c", "ping", "-q", "-p", PATTERN, ...options, target];
    return await this.ask<ToolResult>({ call: "run", argv });
  }

  /** Echo requests that have arrived in the container. */
  async received(): Promise<number> {
    const argv = ["ip", "netns", "exec", "c", "nstat", "-asz", "IcmpInEchos"];
    const { stdout } = await this.ask<ToolResult>({ call: "run", argv });
    return Number(/IcmpInEchos\s+(\d+)/.exec(stdout)?.[1]);
  }

  captured(): Promise<{ readonly frames: number; readonly readable: number }> {
    return this.ask({ call: "capture", text: TEXT });
  }

  /** As the managers do: this host gets the other one's last report. */
  async apply(generation: number, other: Host): Promise<void> {
    const { keys, sendsWith } = other.keys;
    const known = keys.map((key) => [key.generation, key.publicKey]);
    const node = {
      nodeID: "other",
      address: other.address,
      sendsWith,
      isDown: false,
      keys: known,
    };
    this.keys = await this.ask({ call: "keys", generation, other: node });
  }

  end(): void {
    this.#process.kill("SIGKILL");
  }
}

const skip = process.getuid?.() === 0 ? false : "needs root for network namespaces";
const isAble = skip === false && (await hasWireGuard());
const without = isAble ? false : "this kernel has no WireGuard";

for (const family of ["IPv4", "IPv6"] as const) {
  describe(`an encrypted network between hosts with ${family}`, { skip }, () => {
    let one: Host;
    let two: Host;
    const addressOf = (index: number) =>
      family === "IPv4" ? `192.168.99.${99 + index}` : `2001:db8:99::${99 + index}`;
    const both = () => [one, two] as const;

    before(async () => {
      for (const name of NAMES) await sh("ip", "netns", "add", name);
      const [first = "", second = ""] = NAMES;
      const pair = ["type", "veth", "peer", "name", "eth0", "netns", second];
      await sh("ip", "link", "add", "eth0", "netns", first, ...pair);
      for (const [at, name] of NAMES.entries()) {
        const address = `${addressOf(at + 1)}/${family === "IPv4" ? 24 : 64}`;
        const nodad = family === "IPv4" ? [] : ["nodad"];
        await sh("ip", "-n", name, "address", "add", address, "dev", "eth0", ...nodad);
        for (const link of ["lo", "eth0"]) await sh("ip", "-n", name, "link", "set", link, "up");
        await sh("ip", "netns", "exec", name, "nft", FIREWALL);
      }
      [one, two] = [new Host(1, addressOf), new Host(2, addressOf)];
      for (const host of both()) {
        await host.ask({ call: "container", mtu: MTU[family] });
        // As an `ip netns add` that was killed leaves it.
        await host.ask({ call: "run", argv: ["touch", `/run/netns/${KEY_NAMESPACE}`] });
        await host.ask({ call: "network" });
      }
    });
    after(async () => {
      for (const host of both()) host?.end();
      for (const name of NAMES) await runTool("ip", ["netns", "delete", name]);
    });

    it("without keys, no packet leaves the host", async () => {
      await two.captured();
      assert.notEqual((await one.ping("-c", "3", "-i", "0.1", "-W", "1")).status, 0);
      assert.equal((await two.captured()).readable, 0);
      assert.equal(await two.received(), 0);
    });

    it("an unencrypted packet of the network is dropped where it arrives", async () => {
      await one.ask({ call: "network", encrypted: false });
      await one.ping("-c", "3", "-i", "0.1", "-W", "1");
      assert.ok((await two.captured()).readable >= 3, "the capture sees what can be read");
      assert.equal(await two.received(), 0);
      await one.ask({ call: "network" });
    });

    it("a host without WireGuard reports it", {
      skip: isAble && "this kernel has WireGuard",
    }, async () => {
      await assert.rejects(one.apply(1, two), /this host's kernel has no WireGuard/);
    });

    /** Repeats the managers' part until both hosts use only these keys. */
    async function settle(generation: number): Promise<void> {
      const look = async () => {
        for (const host of both()) await host.apply(generation, host === one ? two : one);
        return both().every(({ keys }) => keys.keys.length === 1 && !keys.isWaiting);
      };
      await until(look, { what: `both hosts to use generation ${generation}`, intervalMs: 200 });
    }

    it("with keys, packets of full size pass, and nobody between the hosts can read them", {
      skip: without,
    }, async () => {
      await settle(1);
      await two.captured();
      const headers = 28;
      const size = ["-M", "do", "-s", `${MTU[family] - headers}`];
      for (const options of [[], size]) {
        const { status, stdout } = await one.ping("-c", "3", "-i", "0.1", "-W", "9", ...options);
        assert.equal(status, 0, stdout);
      }
      const { frames, readable } = await two.captured();
      assert.equal(readable, 0);
      // Six requests and six answers. A fragmented packet would be two.
      assert.ok(frames >= 12 && frames < 18, `${frames} frames`);
    });

    it("a flow to a virtual IP is encrypted, and ends with its endpoint", {
      skip: without,
    }, async () => {
      const serve = (...live: readonly string[]) =>
        one.ask({ call: "balance", virtualIPs: [{ address: "10.0.1.2", live, draining: [] }] });
      const run = (command: string) =>
        one.ask<ToolResult>({ call: "run", argv: `ip netns exec c ${command}`.split(" ") });
      const flows = async () => (await run("conntrack -L --orig-dst 10.0.1.2")).stdout;
      await serve("10.0.1.12");
      await run("sysctl net.netfilter.nf_conntrack_icmp_timeout=600");
      assert.equal((await run(`ping -c 1 -W 9 -p ${PATTERN} 10.0.1.2`)).status, 0);
      assert.equal((await two.captured()).readable, 0);
      assert.match(await flows(), /src=10\.0\.1\.12 /);
      await serve();
      assert.equal(await flows(), "");
    });

    it("weft doctor's ping finds a port that was closed later", { skip: without }, async () => {
      assert.equal(await one.ask({ call: "ping" }), true);
      await two.ask({ call: "run", argv: ["nft", "flush", "chain", "inet", "host", "input"] });
      assert.equal(await one.ask({ call: "ping" }), false);
      await two.ask({ call: "run", argv: ["nft", FIREWALL] });
      assert.equal(await one.ask({ call: "ping" }), true);
    });

    it("a change of keys loses no packet", { skip: without }, async () => {
      for (const generation of [2, 3]) {
        const argv = [
          "sh",
          "-c",
          `ip netns exec c ping -q -i 0.02 -c 500 -W 9 10.0.1.11 >/run/netns/${generation} &`,
        ];
        await two.ask({ call: "run", argv });
        await settle(generation);
        const result = async () => {
          const read = ["cat", `/run/netns/${generation}`];
          const { stdout } = await two.ask<ToolResult>({ call: "run", argv: read });
          return /(\d+) received/.exec(stdout)?.[1];
        };
        assert.equal(await until(result, { what: "the pings to end", timeoutMs: 60_000 }), "500");
      }
    });

    it("a key is made again if a daemon was killed while it made it", {
      skip: without,
    }, async () => {
      const add = ["ip", "link", "add", "key4", "netns", KEY_NAMESPACE, "type", "wireguard"];
      for (const host of both()) await host.ask({ call: "run", argv: add });
      await settle(4);
      assert.equal((await one.ping("-c", "2", "-W", "9")).status, 0);
    });

    it("rules that another program removes are restored", { skip: without }, async () => {
      await one.ask({ call: "run", argv: ["nft", "flush", "ruleset"] });
      assert.deepEqual(await one.ask({ call: "audit" }), [
        { text: "table inet weft_encrypted was missing" },
      ]);
      assert.deepEqual(await one.ask({ call: "audit" }), []);
      assert.equal((await one.ping("-c", "2", "-W", "9")).status, 0);
    });

    it("a router that changes source ports is noted", { skip: without }, async () => {
      const router = `table inet router { chain leaving { type filter hook postrouting priority 0;
        udp dport 4789 udp sport set 20001; }; }`;
      assert.deepEqual(await one.ask({ call: "changed ports" }), []);
      await two.ask({ call: "run", argv: ["nft", router] });
      await two.ping("-c", "1", "-W", "1");
      await two.ask({ call: "run", argv: ["nft", "delete table inet router"] });
      assert.deepEqual(await one.ask({ call: "audit" }), []);
      assert.deepEqual(await one.ask({ call: "changed ports" }), [two.address]);
    });

    it("a host that follows no change of keys keeps its tunnel, until it is removed", {
      skip: without,
    }, async () => {
      await one.apply(5, two);
      assert.equal((await two.ping("-c", "1", "-W", "9")).status, 0);
      await one.ask({ call: "keys", generation: 5 });
      const before = await one.received();
      await two.ping("-c", "1", "-W", "1");
      assert.equal(await one.received(), before);
    });

    // On Linux 5.10, a tunnel over IPv6 keeps a removed namespace's devices until the tunnel is deleted.
    // test/kernel/guest.sh fails if the kernel cannot free them.
    it("nothing stays, whether the keys or the tunnel are removed first", async () => {
      const run = (host: Host, command: string) =>
        host.ask<ToolResult>({ call: "run", argv: command.split(" ") });
      assert.equal((await run(one, `ip link delete ${TUNNEL}`)).status, 0);
      for (const host of both()) await host.ask({ call: "reset" });
      await run(two, `ip link delete ${TUNNEL}`);
      for (const host of both()) {
        assert.doesNotMatch((await run(host, "ip netns")).stdout, new RegExp(KEY_NAMESPACE));
        assert.doesNotMatch((await run(host, "nft list tables")).stdout, /weft_encrypted/);
      }
    });
  });
}
