/** The actions on managers: promotions, the loss of their majority, and a damaged store. */
import assert from "node:assert/strict";
import { repairCluster } from "../../../src/daemon/recovery/repair-cluster.ts";
import { storeDirectory } from "../../../src/manager/store/open-store.ts";
import { storeFile } from "../../../src/manager/store/sqlite-driver.ts";
import { setRole } from "../cluster/managers/operations.ts";
import { DATA_DIR } from "../cluster/node.ts";
import { LISTEN_ADDR } from "../cluster/operations/nodes.ts";
import type { Actions } from "./action.ts";
import { allRun, start, whileOff } from "./host-work.ts";
import type { Site } from "./site.ts";
import type { SiteHost } from "./site-host.ts";

/** The only manager makes its first automatic copy after a minute. */
const FIRST_COPY_MS = 65_000;
/** A manager without a quorum steps down in this time. */
const NO_LEADER_MS = 15_000;

export const MANAGER_WORK: Actions = {
  promote: {
    weight: 3,
    topic: "managers",
    isPossible: (site) => !site.areAllManagers && allRun(site),
    run: promoteAll,
  },
  /** The host may have been off for a while, so its store lacks the others' last changes. */
  force: {
    weight: 1.5,
    topic: "managers",
    isOnHost: true,
    isPossible: (site) => site.areAllManagers,
    run: force,
  },
  "await-copy": {
    weight: 0,
    run: ({ cluster }) => cluster.world.sleep(FIRST_COPY_MS),
  },
  repair: { weight: 1.5, topic: "repair", isPossible: hasCopy, run: repair },
};

async function promoteAll(site: Site): Promise<void> {
  site.discardSaves();
  site.areAllManagers = true;
  for (const host of site.hosts)
    if (host !== site.manager) await setRole(site.cluster, site.random, host.node, "manager");
}

/** The other managers lose power. They become workers when they return. */
async function force(site: Site, host: SiteHost): Promise<void> {
  for (const { node } of site.hosts.filter((other) => other !== host)) node.powerOff();
  await start(site, host);
  await site.cluster.world.sleep(NO_LEADER_MS);
  site.discardSaves();
  site.areAllManagers = false;
  site.manager = host;
  site.rewindStore();
  await site.ask("POST", "/swarm/init", { ListenAddr: LISTEN_ADDR, ForceNewCluster: true });
}

function hasCopy({ manager, areAllManagers }: Site): boolean {
  const copies = `${storeDirectory(DATA_DIR)}/copies`;
  const files = manager.node.host.disk.filesAt(DATA_DIR);
  return !areAllManagers && files.exists(copies) && files.readdir(copies).length > 0;
}

/** The store's file is lost, so `weft repair` takes all objects from the automatic copy. */
function repair(site: Site): Promise<void> {
  const { node } = site.manager;
  return whileOff(site, site.manager, async () => {
    site.rewindStore();
    node.powerOn();
    node.daemon?.kill();
    node.host.disk.filesAt(DATA_DIR).rm(storeFile(storeDirectory(DATA_DIR)), {});
    const command = node.host.spawn("weft repair", () => {});
    const { clock, log } = command;
    await command.call(() =>
      repairCluster({ dataDir: DATA_DIR, clock, log, unlockKey: assert.fail }),
    );
    command.kill();
  });
}
