/** The function that measures each part. */
import { benchControl } from "./control/control.ts";
import { benchCosts } from "./costs/costs.ts";
import { benchDrains } from "./drains/drains.ts";
import { benchEncryption } from "./encryption/encryption.ts";
import { benchExec } from "./exec/exec.ts";
import { benchFailures } from "./failures/failures.ts";
import { benchFloating } from "./floating/floating.ts";
import { benchGrowth } from "./growth/growth.ts";
import { benchHttps } from "./https/https.ts";
import { benchIdle } from "./idle/idle.ts";
import { benchImages } from "./images/images.ts";
import { benchLists } from "./lists/lists.ts";
import { benchManagers } from "./managers/managers.ts";
import { benchNames } from "./names/names.ts";
import { benchNeighbours } from "./neighbours/neighbours.ts";
import { benchNetworks } from "./networks/networks.ts";
import { benchOverlays } from "./overlays/overlays.ts";
import { benchOverload } from "./overload/overload.ts";
import { benchPaths } from "./paths/paths.ts";
import type { Parts } from "./run.ts";
import { benchScale } from "./scale/scale.ts";
import { benchSize } from "./size/size.ts";
import { benchDeploys } from "./starts/deploys.ts";
import { benchStarts } from "./starts/starts.ts";
import { benchSwarm } from "./swarm/swarm.ts";
import { benchUpdates } from "./updates/updates.ts";
import { benchVolumes } from "./volumes/volumes.ts";
import { benchWear } from "./wear/wear.ts";

export const ALL_PARTS: Parts = {
  paths: benchPaths,
  overlays: benchOverlays,
  scale: benchScale,
  networks: benchNetworks,
  neighbours: benchNeighbours,
  control: benchControl,
  starts: benchStarts,
  deploys: benchDeploys,
  costs: benchCosts,
  updates: benchUpdates,
  images: benchImages,
  volumes: benchVolumes,
  exec: benchExec,
  drains: benchDrains,
  https: benchHttps,
  failures: benchFailures,
  overload: benchOverload,
  floating: benchFloating,
  lists: benchLists,
  names: benchNames,
  growth: benchGrowth,
  size: benchSize,
  managers: benchManagers,
  idle: benchIdle,
  swarm: (_options, progress) => benchSwarm(progress),
  encryption: (_options, progress) => benchEncryption(progress),
  wear: benchWear,
};
