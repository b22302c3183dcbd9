/** Decides whether `weft setup` switches the cluster's encryption on or off. Pure. */
import { needsEncryption } from "../../manager/store/queries/encryption.ts";
import type { Survey } from "./survey.ts";

export const ENCRYPTION_CHOICES = ["on", "off"] as const;
export type EncryptionChoice = (typeof ENCRYPTION_CHOICES)[number];

export interface EncryptionCase {
  /** The user's option. */
  readonly asked: EncryptionChoice | undefined;
  readonly manager: Survey;
  readonly isNewCluster: boolean;
  /** The addresses at which the nodes will reach each other. */
  readonly addresses: readonly string[];
  readonly hosts: readonly Survey[];
}

export interface EncryptionPlan {
  /** Absent if the setting stays as it is. */
  readonly choice?: EncryptionChoice;
  readonly remarks?: readonly string[];
  readonly refusals?: readonly string[];
}

const UNENCRYPTED =
  "Requests to published ports and host names, and the packets of overlay networks, cross between the public addresses unencrypted";

/**
 * `swarm init` applies its rule to the first host. The plan knows all hosts, and applies the same rule to them before they
 * join. An existing cluster changes only if the user asks for it.
 */
export function planEncryption(init: EncryptionCase): EncryptionPlan {
  const { asked, manager, isNewCluster, addresses, hosts } = init;
  const isNewAndPublic = isNewCluster && needsEncryption(addresses);
  const unable = hosts.filter(({ wireGuardPackage }) => wireGuardPackage !== "").map(lackOf);
  const mayBeOn = manager.isEncryptionOn || isNewAndPublic;
  if (asked === "off")
    return {
      ...(mayBeOn ? { choice: "off" } : {}),
      remarks: isNewAndPublic ? [UNENCRYPTED] : [],
    };
  // A host without WireGuard could not forward the clients of published ports.
  if (manager.isEncryptionOn) return { refusals: unable };
  if (asked === "on") return { choice: "on", refusals: unable };
  if (!isNewAndPublic) return {};
  if (unable.length === 0) return { choice: "on" };
  const later = "When all hosts have WireGuard, run 'weft encryption on' before you deploy";
  return { choice: "off", remarks: [...unable, UNENCRYPTED, later] };
}

function lackOf({ destination, wireGuardPackage }: Survey): string {
  return `${destination}: its kernel lacks WireGuard, which the encryption needs. Install the package ${wireGuardPackage}, and boot its kernel`;
}
