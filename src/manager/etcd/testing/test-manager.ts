/** A manager reduced to its store: etcd, relay, driver and leadership. All managers of a test are in one process. */
import { connect } from "node:net";
import { join } from "node:path";
import type { Duplex } from "node:stream";
import { delay, systemClock } from "../../../base/clock.ts";
import { UnavailableError } from "../../../base/errors.ts";
import { silentLogger } from "../../../base/logger.ts";
import { until } from "../../../lab/until.ts";
import { DriverStore } from "../../store/driver-store.ts";
import { EtcdDriver } from "../etcd-driver.ts";
import { EtcdMember } from "../etcd-member.ts";
import { Leadership } from "../leadership.ts";
import { Membership } from "../membership.ts";
import { Relay } from "../relay.ts";
import { memberInit } from "./with-etcd.ts";

export class TestManager {
  readonly nodeID: string;
  readonly member: EtcdMember;
  readonly relay: Relay;
  readonly membership: Membership;
  /** Managers that cannot be reached from here, and from which nothing comes. */
  readonly cutOff = new Set<string>();
  /** Etcd no longer has all that this manager missed. */
  isStale = false;
  /** The number of times that its etcd ended because it was removed. */
  expulsions = 0;
  driver: EtcdDriver | undefined;
  store: DriverStore | undefined;
  leadership: Leadership | undefined;

  constructor(directory: string, nodeID: string, all: Map<string, TestManager>) {
    this.nodeID = nodeID;
    all.set(nodeID, this);
    const init = memberInit(directory, nodeID);
    const onExpelled = () => {
      this.expulsions += 1;
    };
    this.member = new EtcdMember({ ...init, onExpelled });
    this.membership = new Membership({ client: this.member.client, clock: systemClock });
    this.relay = new Relay({
      ...init,
      connect: async (peerID) => {
        const peer = all.get(peerID);
        if (peer === undefined || this.cutOff.has(peerID)) throw new UnavailableError("cut off");
        return await peer.#accept(this.nodeID, directory);
      },
    });
  }

  /** A pair of connected streams: one for the caller, one for this manager's relay. */
  async #accept(from: string, directory: string): Promise<Duplex> {
    const { createServer } = await import("node:net");
    const path = join(directory, `${from}-${this.nodeID}-${Math.random()}`);
    const server = createServer((socket) => {
      server.close();
      if (this.cutOff.has(from)) socket.destroy();
      else this.relay.accept(socket, from);
    });
    await new Promise<void>((resolve) => server.listen(path, resolve));
    return connect(path);
  }

  async open(): Promise<void> {
    const { client } = this.member;
    await this.member.ready();
    const driver = new EtcdDriver({
      client,
      nodeID: this.nodeID,
      isFenced: true,
      onStale: () => {
        this.isStale = true;
      },
    });
    this.driver = driver;
    // A new member refuses reads until it knows that it has a vote.
    const stored = await until(() => driver.load(), { what: "the store's content" });
    const components = { driver, clock: systemClock, log: silentLogger };
    this.store = new DriverStore(components, stored, await driver.readSecrets());
    this.leadership = new Leadership({
      nodeID: this.nodeID,
      client,
      driver,
      clock: systemClock,
      log: silentLogger,
      quietMs: (nodeID) => this.relay.quietMs(nodeID),
      mayLead: async () => true,
      isRemoved: async () => false,
      onTerm: () => {},
      onGained: async () => {},
      onLost: async () => {},
    });
    this.leadership.start();
  }

  async stop(): Promise<void> {
    await this.leadership?.stop();
    await this.store?.close();
    await this.relay.stop();
    await this.member.stop();
  }
}

/** Makes the first manager, and adds the others one after another. */
export async function growCluster(
  directory: string,
  nodeIDs: readonly string[],
): Promise<TestManager[]> {
  const all = new Map<string, TestManager>();
  const managers: TestManager[] = [];
  for (const nodeID of nodeIDs) {
    const manager = new TestManager(directory, nodeID, all);
    const [first] = managers;
    if (first === undefined) manager.member.start({ kind: "new" });
    else {
      for (const each of managers) each.relay.setPeers(nodeIDs);
      const members = await first.membership.admit(nodeID);
      manager.member.start({ kind: "join", members });
      manager.relay.setPeers(nodeIDs);
      while (!(await first.membership.tryPromote(nodeID))) await delay(systemClock, "vote", 50);
    }
    await manager.open();
    managers.push(manager);
  }
  return managers;
}
