/** Real managers on loopback, with their stores on the disk and their etcd members. They have no agents. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { systemClock } from "../../base/clock.ts";
import { silentLogger } from "../../base/logger.ts";
import { until } from "../../lab/until.ts";
import { theCluster } from "../../manager/ca/cluster-ca.ts";
import { ELECTION_MS_MIN } from "../../manager/etcd/elections.ts";
import { StoreBackendFile } from "../../manager/etcd/store-backend-file.ts";
import { storeDirectory } from "../../manager/store/open-store.ts";
import type { Transaction } from "../../manager/store/store.ts";
import { StoreKeys } from "../../manager/store/store-keys.ts";
import { joinCluster } from "../../shared/certificates/join.ts";
import type { NodeCertificates } from "../../shared/certificates/node-certificates.ts";
import { makeCluster } from "../../shared/cluster/testing/factories.ts";
import { createCluster } from "../life/new-cluster.ts";
import type { ManagerBeginning } from "../life/running-node.ts";
import { callAnyManager } from "../manager/manager-calls.ts";
import { ManagerRole } from "../manager/manager-role.ts";
import { fakeHostParts } from "./fake-host.ts";
import { LONE_MANAGER } from "./lone-parts.ts";

const components = { clock: systemClock, log: silentLogger };

export interface LoopbackManager {
  readonly role: ManagerRole;
  readonly certificates: NodeCertificates;
  readonly dataDir: string;
  readonly addr: string;
}

export class LoopbackManagers implements AsyncDisposable {
  readonly directory = mkdtempSync(join(tmpdir(), "weft-managers-"));
  readonly all: LoopbackManager[] = [];

  /** `swarm init` */
  async init(autoLockManagers = false): Promise<LoopbackManager> {
    const [dataDir, addr] = [this.#nextDataDir(), await freeAddress()];
    const { store, certificates } = await createCluster(components, {
      listenAddr: addr,
      advertiseAddr: addr,
      dataPathAddr: "",
      dataPathPort: 4789,
      defaultAddrPool: [],
      subnetSize: 24,
      forceNewCluster: false,
      availability: "active",
      spec: { ...makeCluster().spec, encryptionConfig: { autoLockManagers } },
      dataDir,
      hostRoutes: [],
      hasIPv6: false,
      canEncrypt: false,
    });
    return await this.#start({ certificates, dataDir, addr }, { store });
  }

  /** `swarm join` with the managers' token. Resolves when the new manager has a vote. */
  async join(): Promise<LoopbackManager> {
    const [dataDir, addr] = [this.#nextDataDir(), await freeAddress()];
    const leader = await this.leader();
    const certificates = await joinCluster({
      token: theCluster(leader.role.store.view()).joinTokens.manager,
      remoteAddrs: [leader.addr],
      availability: "active",
      advertiseAddr: "127.0.0.1",
      dataDir,
      clock: systemClock,
    });
    const { nodeID } = certificates.identity;
    const answer = await callAnyManager([leader.addr], certificates, "admit", { nodeID, addr });
    new StoreBackendFile(storeDirectory(dataDir)).write(answer.managers);
    const keys = new StoreKeys(storeDirectory(dataDir));
    keys.accept(answer.keys);
    const beginning = { joining: answer.members, keys };
    const manager = await this.#start({ certificates, dataDir, addr }, beginning);
    const status = () => manager.role.store.view().get("node", nodeID)?.managerStatus;
    await until(() => status()?.reachability === "reachable", { what: "the new manager's vote" });
    return manager;
  }

  /** Starts a manager of several again, after its role was stopped. */
  async restart(manager: LoopbackManager): Promise<LoopbackManager> {
    this.all.splice(this.all.indexOf(manager), 1);
    return await this.#start(manager, { keys: manager.role.keys });
  }

  leader(): Promise<LoopbackManager> {
    const leads = ({ role }: LoopbackManager) => {
      if (role.backend?.mayWrite !== true) return false;
      role.backend.requireLeadership();
      return true;
    };
    return until(() => this.all.find(leads), { what: "a leader" });
  }

  /** Writes at the leader. A busy machine may cause an election, so the write may be repeated. */
  async update(write: (tx: Transaction) => void): Promise<void> {
    const isWritten = async () => {
      await (await this.leader()).role.store.update(write);
      return true;
    };
    await until(isWritten, { what: "a write" });
  }

  /** `swarm update --autolock`, or `swarm unlock-key --rotate`. Resolves when all managers have the new keys. */
  async setAutolock(autoLockManagers: boolean, { rotates = false } = {}): Promise<void> {
    const isSet = async () => {
      const { backend } = (await this.leader()).role;
      assert.ok(backend);
      await backend.store.update((tx) => {
        const cluster = theCluster(backend.store.view());
        const spec = { ...cluster.spec, encryptionConfig: { autoLockManagers } };
        tx.put("cluster", { ...cluster, spec });
      });
      await backend.applyAutolock(rotates);
      return new Set(this.all.map(({ role }) => role.keys.shared.version)).size === 1;
    };
    // A busy machine may cause an election.
    await until(isSet, { what: "all managers to have the same keys" });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.all.map(({ role }) => role.stop()));
    rmSync(this.directory, { recursive: true, force: true, maxRetries: 5 });
  }

  #nextDataDir(): string {
    return join(this.directory, `n${this.all.length + 1}`);
  }

  async #start(
    node: Omit<LoopbackManager, "role">,
    beginning: ManagerBeginning,
  ): Promise<LoopbackManager> {
    const { certificates, dataDir, addr } = node;
    const role = new ManagerRole(
      { ...fakeHostParts(), ...components },
      {
        ...LONE_MANAGER,
        ...beginning,
        certificates,
        dataDir,
        listenAddr: addr,
        // These tests wait in real time.
        electionMs: ELECTION_MS_MIN,
        etcdRunDir: `${dataDir}-run`,
      },
    );
    const manager = { ...node, role };
    this.all.push(manager);
    await role.start();
    return manager;
  }
}

async function freeAddress(): Promise<string> {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  server.close();
  await once(server, "close");
  return `127.0.0.1:${port}`;
}
