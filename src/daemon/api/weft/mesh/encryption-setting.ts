/** The cluster's setting that encrypts the ingress network and all new overlay networks. */

import { defined } from "../../../../base/data/defined.ts";
import {
  exposureOf,
  stepsToEncrypt,
} from "../../../../manager/causes/traffic/encryption-causes.ts";
import { refuseUnencryptedNodes } from "../../../../manager/control/networks/network-writes.ts";
import {
  encryptsNewNetworks,
  hasEncryption,
  isUndecided,
  switchEncryption,
} from "../../../../manager/store/queries/encryption.ts";
import type { Snapshot } from "../../../../manager/store/store.ts";
import type { Network } from "../../../../shared/cluster/objects.ts";
import type { Answer, ApiCall } from "../../request/call.ts";
import { requireManager } from "../../request/manager.ts";

export interface EncryptionSettingAnswer {
  readonly IsOn: boolean;
  /** The names of the overlay networks, the ingress network included. */
  readonly Encrypted: readonly string[];
  readonly Unencrypted: readonly string[];
  /** The steps that encrypt the networks which have not opted out. Absent without such networks. */
  readonly Steps?: string;
  /** The warning that those networks' packets cross between public addresses, if they do. */
  readonly Warning?: string;
}

export function encryptionSettingOf(snapshot: Snapshot): EncryptionSettingAnswer {
  const overlays = snapshot.list("network").filter(({ spec }) => spec.driver === "overlay");
  const undecided = overlays.filter(({ spec }) => isUndecided(spec));
  const names = (networks: readonly Network[]) => networks.map(({ spec }) => spec.name).sort();
  return {
    IsOn: encryptsNewNetworks(snapshot),
    Encrypted: names(overlays.filter(hasEncryption)),
    Unencrypted: names(overlays.filter((network) => !hasEncryption(network))),
    ...defined({
      Steps: undecided.length === 0 ? undefined : stepsToEncrypt(snapshot, undecided),
      Warning: exposureOf(snapshot)?.problem,
    }),
  };
}

export async function postEncryptionOn({ context }: ApiCall): Promise<Answer> {
  return await requireManager(context).store.update((tx) => {
    refuseUnencryptedNodes(tx);
    switchEncryption(tx, true);
    return { status: 200, body: encryptionSettingOf(tx) };
  });
}

/**
 * Turns the setting off. Encrypted networks stay so, except for the ingress network of an unused cluster. That undoes the
 * choice of `swarm init`.
 */
export async function postEncryptionOff({ context }: ApiCall): Promise<Answer> {
  return await requireManager(context).store.update((tx) => {
    switchEncryption(tx, false);
    return { status: 200, body: encryptionSettingOf(tx) };
  });
}
