/** The function that measures each part. */

import { benchCommands } from "./commands/commands.ts";
import { benchControl } from "./control/control.ts";
import { benchDeploys } from "./deploys/deploys.ts";
import { benchDrains } from "./drains/drains.ts";
import { benchEncryption } from "./encryption/encryption.ts";
import { benchFailures } from "./failures/failures.ts";
import { benchFloating } from "./floating/floating.ts";
import { benchHttps } from "./https/https.ts";
import { benchIdle } from "./idle/idle.ts";
import { benchImages } from "./images/images.ts";
import { benchManagers } from "./managers/managers.ts";
import { benchOverload } from "./overload/overload.ts";
import { benchPaths } from "./paths/paths.ts";
import type { Parts } from "./run.ts";
import { benchScale } from "./scale/scale.ts";
import { benchSize } from "./size/size.ts";
import { benchSnapshots } from "./snapshots/snapshots.ts";
import { benchStarts } from "./starts/starts.ts";
import { benchSwarm } from "./swarm/swarm.ts";
import { benchWear } from "./wear/wear.ts";

export const ALL_PARTS: Parts = {
  paths: benchPaths,
  scale: benchScale,
  control: benchControl,
  commands: benchCommands,
  starts: benchStarts,
  images: benchImages,
  deploys: benchDeploys,
  snapshots: benchSnapshots,
  drains: benchDrains,
  https: benchHttps,
  failures: benchFailures,
  overload: benchOverload,
  floating: benchFloating,
  size: benchSize,
  managers: benchManagers,
  idle: benchIdle,
  swarm: (_options, progress) => benchSwarm(progress),
  encryption: (_options, progress) => benchEncryption(progress),
  wear: benchWear,
};
