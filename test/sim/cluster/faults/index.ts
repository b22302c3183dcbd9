/** Everything that goes wrong. */

import { ETCD_FAULTS } from "../managers/faults.ts";
import { DISK_FAULTS } from "./disks.ts";
import { ENGINE_FAULTS } from "./engines.ts";
import type { Fault } from "./fault.ts";
import { HOST_FAULTS } from "./hosts.ts";
import { NETWORK_FAULTS } from "./networks.ts";

export const FAULTS: readonly Fault[] = [
  ...HOST_FAULTS,
  ...NETWORK_FAULTS,
  ...ENGINE_FAULTS,
  ...DISK_FAULTS,
  ...ETCD_FAULTS,
];
