/** Decides whether `weft import copy` switches the cluster's encryption on, and does that before anything is copied. */
import { ConflictError, InvalidParameterError } from "../../base/errors.ts";
import { hostOf } from "../../base/net/host-port.ts";
import {
  ENCRYPTED_OPTION,
  isEncrypted,
  needsEncryption,
} from "../../manager/store/queries/encryption.ts";
import type { EngineClient } from "../../node/engine/docker/engine-client.ts";
import type { Labels } from "../../shared/cluster/objects.ts";
import { decoder, list, object, text } from "../../shared/docker/fields.ts";
import type { Existing } from "./copy-plan.ts";
import { isDown, type SwarmSnapshot } from "./swarm-snapshot.ts";

export interface EncryptionCase {
  readonly swarm: SwarmSnapshot;
  readonly existing: Existing;
  /** The names of Weft's encrypted networks. */
  readonly encrypted: readonly string[];
  /** The addresses of Weft's nodes. */
  readonly addresses: readonly string[];
  /** Whether the import creates Weft's cluster. */
  readonly isNewCluster: boolean;
}

export interface EncryptionStep {
  /** Without WireGuard, `require` ends the copy, and `try` continues with a warning. */
  readonly action: "none" | "try" | "require";
  readonly line: string;
}

const IN_CLEAR_TEXT = "Requests to published ports cross between the hosts unencrypted";
const OPT_OUT =
  "docker network rm ingress && docker network create -d overlay --ingress --opt encrypted=false ingress";

/** As in `swarm init`, public addresses change only a new cluster. Pure. */
export function encryptionStep(init: EncryptionCase): EncryptionStep {
  const { swarm, existing, encrypted, addresses, isNewCluster } = init;
  const ingress = [...existing.network.values()].find(({ Ingress }) => Ingress);
  if (ingress !== undefined && encrypted.includes(ingress.Name))
    return { action: "none", line: "Encryption: the ingress network is encrypted already." };
  const wasEncrypted = swarm.networks.some(
    ({ Ingress, Options }) => Ingress && isEncrypted({ driverOptions: Options as Labels }),
  );
  // A Swarm's leader often has 0.0.0.0 in its status.
  const old = swarm.nodes
    .filter((node) => !isDown(node))
    .flatMap(({ Status, ManagerStatus }) => [Status.Addr, hostOf(ManagerStatus.Addr)]);
  if (!wasEncrypted && !needsEncryption([...addresses, ...old]))
    return {
      action: "none",
      line: "Encryption: as in the Swarm, because all addresses are private.",
    };
  const reason = wasEncrypted
    ? "the Swarm's ingress network is encrypted"
    : "a node has a public address";
  const hasOptedOut = ingress?.Options[ENCRYPTED_OPTION] === "false";
  // The ingress network cannot change while services use it.
  if (hasOptedOut || existing.service.size > 0 || !(wasEncrypted || isNewCluster))
    return {
      action: "none",
      line: `Encryption: stays OFF in this cluster, although ${reason}. ${IN_CLEAR_TEXT}. See 'weft encryption --help'.`,
    };
  return {
    action: wasEncrypted ? "require" : "try",
    line: `Encryption: on, because ${reason}. Every host needs WireGuard in its kernel.`,
  };
}

const decodeSetting = decoder(object({ Setting: object({ Encrypted: list(text) }) }));

export async function readEncrypted(weft: EngineClient): Promise<readonly string[]> {
  return decodeSetting(await weft.call("GET", "/weft/encryption")).Setting.Encrypted;
}

const decodeSwitched = decoder(object({ Steps: text, Unencrypted: list(text) }));

/** Resolves with the result for the user. */
export async function applyEncryption(
  { action, line }: EncryptionStep,
  weft: Pick<EngineClient, "call">,
): Promise<string> {
  if (action === "none") return line;
  try {
    const { Steps, Unencrypted } = decodeSwitched(await weft.call("POST", "/weft/encryption/on"));
    return Steps === ""
      ? line
      : `${line} These networks stay UNENCRYPTED: ${Unencrypted.join(", ")}.`;
  } catch (cause) {
    if (!(cause instanceof InvalidParameterError)) throw cause;
    if (action === "try") return `Encryption: OFF, because ${cause.message}. ${IN_CLEAR_TEXT}.`;
    throw new ConflictError(
      `nothing is copied, because the Swarm's ingress network is encrypted, and ${cause.message}. Install a kernel with WireGuard, and repeat the copy. To do without encryption, first run this in Weft's cluster: ${OPT_OUT}`,
      { cause },
    );
  }
}
