/** Clients keep their connections while a floating address moves between real hosts. Then keepalived holds it instead. */
import assert from "node:assert/strict";
import { after, afterEach, before, beforeEach, describe, test } from "node:test";
import type { Host } from "../../../src/lab/host.ts";
import { lanAddress } from "../../../src/lab/lan.ts";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { until } from "../../../src/lab/until.ts";
import { moveFloating } from "../../support/floating-move.ts";
import type { FlowKind } from "../../support/kept/flows.ts";
import { broken, flowsTo, type KeptClients } from "../../support/kept/kept-clients.ts";
import {
  createKeptService,
  FLOATING,
  holderAmong,
  PORT,
  SERVICE,
  startClients,
  startKeepalived,
} from "../../support/kept/kept-service.ts";
import { ownObjects } from "../../support/own-objects.ts";
import { Swarm } from "../../support/swarm.ts";

const skip = (await labUnavailable()) ?? false;
const ADDRESSES = [FLOATING, lanAddress(50).ipv6];
/** Without the old holder, a UDP flow waits only 2 s for its move. test/netns/slow/floating-flows.test.ts covers that. */
const TCP_KINDS = ["talks", "idle", "listens"] as const;
/** The environment of a daemon under systemd, with a `systemctl` of the test. */
const BY_SYSTEMD = { PATH: "/opt:/usr/sbin:/usr/bin:/sbin:/bin", NOTIFY_SOCKET: "/run/nobody" };
const SYSTEMD_STOPS =
  "printf '#!/bin/sh\\necho stopping\\n' > /opt/systemctl; chmod +x /opt/systemctl";

describe("connections to a floating address", { skip }, () => {
  let swarm: Swarm;
  let allClients: KeptClients;
  /** They have source addresses of their own in each test. */
  let clients: KeptClients;
  const own = ownObjects(afterEach, () => swarm);

  before(async () => {
    swarm = await Swarm.create({ hosts: 3, clients: 1, images: ["node"], ipv6: true });
    await createKeptService(swarm, ADDRESSES);
    allClients = await startClients(swarm);
  });
  beforeEach(async () => {
    const { ipv4, ipv6 } = lanAddress(own.clientNumber());
    for (const cidr of [`${ipv4}/24`, `${ipv6}/64`]) {
      await swarm.client().addAddress(cidr);
      own.defer(() => swarm.client().removeAddress(cidr));
    }
    clients = allClients.from([ipv4, ipv6]);
    own.defer(() => clients.close());
    own.defer(() => clients.endStreams());
  });
  after(() => swarm[Symbol.asyncDispose]());

  test("a planned move loses no connection and no request", async () => {
    await moveTo(swarm.host(2));
    await openTo(swarm.hosts);
    await losesNoRequest(async () => {
      await moveTo(swarm.host(3));
      await survive();
      await moveTo(swarm.host(2));
      await survive();
    });
  });

  test("a drain of the holder loses no request, and no connection to the other nodes' tasks", async () => {
    const drained = swarm.host(2);
    await moveTo(drained);
    await openTo(swarm.hosts);
    await losesNoRequest(async () => {
      await survive([drained.name]);
      await swarm.docker("node", "update", "--availability", "drain", drained.name);
      for (const address of ADDRESSES) await heldBy([swarm.host(1), swarm.host(3)], address);
      await survive();
    });
    await swarm.docker("node", "update", "--availability", "active", drained.name);
    await swarm.forwarding(SERVICE);
    await survive();
  });

  test("a shutdown of the holder loses no request, and no connection to the other nodes' tasks", async () => {
    const host = swarm.host(3);
    await host.stopDaemon();
    await host.startDaemon({ env: BY_SYSTEMD });
    await host.execOk(["sh", "-c", SYSTEMD_STOPS]);
    await swarm.allReady();
    await swarm.forwarding(SERVICE);
    await moveTo(host);
    await openTo(swarm.hosts);
    await losesNoRequest(async () => {
      await survive([host.name]);
      await host.stopDaemon();
      await host.crash();
      await survive();
    });
    await host.restart();
    await swarm.allReady();
    await swarm.forwarding(SERVICE);
  });

  test("connections survive the holder's loss of its network, and its return", async () => {
    const [others, away] = [[swarm.host(1), swarm.host(2)], swarm.host(3)];
    await moveTo(away);
    await openTo(swarm.hosts, ADDRESSES, TCP_KINDS);
    await away.cut();
    own.defer(() => away.reconnect());
    await survive([away.name]);
    await openTo(others);
    await away.reconnect();
    for (const address of ADDRESSES) await heldBy(others, address);
    await swarm.allReady();
    await swarm.forwarding(SERVICE);
    await survive();
  });

  for (const role of ["holder", "standby"])
    test(`connections survive if the client learns the MAC address of a ${role} that returns from a cut`, async () => {
      const [others, away] = [[swarm.host(1), swarm.host(2)], swarm.host(3)];
      await moveTo(role === "holder" ? away : swarm.host(2));
      const mac = (await away.execOk(["cat", "/sys/class/net/eth0/address"])).trim();
      await away.loss(100);
      try {
        for (const address of ADDRESSES)
          for (const side of [others, [away]]) await holderAmong(side, address);
        const hasNoticed = async () =>
          (await away.execOk(["nft", "list", "tables"])).match(/weft_delay_/g)?.length === 2;
        await until(hasNoticed, { what: `${away.name} to notice the cut` });
        // The returning node would balance a UDP flow again.
        await openTo(others, ADDRESSES, TCP_KINDS);
        for (const address of ADDRESSES) {
          const entry = [address, "lladdr", mac, "dev", "eth0", "nud", "reachable"];
          await swarm.client().execOk(["ip", "neighbour", "replace", ...entry]);
        }
      } finally {
        await away.loss(0);
      }
      await survive();
      await swarm.allReady();
      await swarm.forwarding(SERVICE);
    });

  test("connections to the other nodes' tasks survive the holder's death, and the next move", async () => {
    const [first, second, dead] = [swarm.host(1), swarm.host(2), swarm.host(3)];
    await moveTo(dead);
    await openTo(swarm.hosts, ADDRESSES, TCP_KINDS);
    await dead.crash();
    await survive([dead.name]);
    const holder = await holderAmong([first, second], FLOATING);
    await moveTo(holder === first ? second : first, [first, second]);
    await survive();
  });

  test("with the manual's configuration, keepalived moves an address at which the mesh answers", async () => {
    // The first one gets the address and dies, so it must not be the manager.
    const [holder, other] = [swarm.host(2), swarm.host(1)];
    const hosts = [holder, other];
    await swarm.docker(
      "service",
      "update",
      "--detach",
      "--label-rm",
      "weft.publish.floating",
      SERVICE,
    );
    for (const host of hosts) {
      const shown = () => host.execOk(["ip", "address", "show", "dev", "eth0"]);
      await until(async () => !(await shown()).includes(FLOATING), { what: "the address to go" });
    }
    await startKeepalived(holder);
    await holderAmong(hosts, FLOATING);
    await startKeepalived(other);
    await openTo(hosts, [FLOATING]);
    await clients.close();
    await holder.crash();
    await holderAmong([other], FLOATING);
    await openTo([other], [FLOATING]);
  });

  /** Opens flows until each address has reached the task of each of these hosts. */
  async function openTo(
    hosts: readonly Host[],
    addresses = ADDRESSES,
    kinds?: readonly FlowKind[],
  ): Promise<void> {
    const missing = new Set(
      hosts.flatMap(({ name }) => addresses.map((address) => `${name} ${address}`)),
    );
    const look = async () => {
      for (const { task, address } of await clients.open(flowsTo(addresses, PORT, 3, kinds)))
        missing.delete(`${task} ${address}`);
      return missing.size === 0;
    };
    await until(look, { what: "flows to every task", timeoutMs: 120_000 });
  }

  async function survive(drop: readonly string[] = []): Promise<void> {
    const reports = await clients.check(drop);
    assert.ok(reports.length > 0);
    assert.deepEqual(broken(reports), []);
  }

  async function losesNoRequest(work: () => Promise<void>): Promise<void> {
    for (const address of ADDRESSES)
      await clients.stream({ address, port: PORT, everyMs: 20, waitMs: 60_000 });
    await work();
    const attempts = await clients.endStreams();
    assert.ok(attempts.length > 0);
    assert.deepEqual(
      attempts.filter(({ error }) => error !== ""),
      [],
    );
  }

  async function moveTo(host: Host, living = swarm.hosts): Promise<void> {
    for (const address of ADDRESSES) {
      await moveFloating(living, address, host);
      await heldBy([host], address, living);
    }
  }

  async function heldBy(
    hosts: readonly Host[],
    address: string,
    living = swarm.hosts,
  ): Promise<void> {
    const look = async () => hosts.includes(await holderAmong(living, address));
    await until(look, { what: `${address} to move`, timeoutMs: 120_000 });
  }
});
