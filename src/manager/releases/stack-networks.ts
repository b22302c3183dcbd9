/** Creates a deploy's networks, and compares those that exist with the file. Pure except for the transaction. */
import { InvalidParameterError } from "../../base/errors.ts";
import type { Network } from "../../shared/cluster/objects.ts";
import { sameValue } from "../../shared/cluster/same-value.ts";
import { stackOf } from "../../shared/cluster/services/start-order.ts";
import type { NetworkCreateRequest } from "../control/networks/network-request.ts";
import { createNetwork, nameTaken, validateNetwork } from "../control/networks/network-writes.ts";
import { ENCRYPTED_OPTION, isEncrypted, isUndecided } from "../store/queries/encryption.ts";
import type { Transaction } from "../store/store.ts";
import { trialOn } from "../store/trial.ts";

interface NetworkWriter {
  readonly stack: string;
  readonly addNetwork: (tx: Transaction, request: NetworkCreateRequest) => void;
}

/**
 * Creates a network, or compares the existing one. Only a network's labels can change, because containers and the nodes'
 * kernels have the rest.
 */
export function writeNetwork(
  tx: Transaction,
  { stack, addNetwork }: NetworkWriter,
  request: NetworkCreateRequest,
): void {
  validateNetwork(request);
  const stored = tx.list("network").find(({ spec }) => spec.name === request.name);
  if (stored === undefined) return addNetwork(tx, request);
  if (stackOf(stored.spec) !== stack) throw nameTaken(request.name);
  const keys = changedKeys(tx, stored, request);
  if (keys.length > 0) {
    throw new InvalidParameterError(
      `the file changes ${keys.join(", ")}, which an existing network cannot do. Give the network another name in the file. The deploy then creates it, and moves the services there`,
    );
  }
  tx.put("network", { ...stored, spec: { ...stored.spec, labels: request.labels } });
}

/**
 * The file's keys in which the request differs from the stored network. A trial creation gives the request the form that
 * the store has.
 */
function changedKeys(tx: Transaction, stored: Network, request: NetworkCreateRequest) {
  const trial = trialOn(tx);
  trial.delete("network", stored.id);
  const wanted = trial.get("network", createNetwork(trial, request, []).id) as Network;
  const optionsOf = ({ spec }: Network) => ({ ...spec.driverOptions, [ENCRYPTED_OPTION]: "" });
  const asked = { ...wanted.spec, driverOptions: request.options };
  // A file without this option accepts what `weft encryption` has done.
  const hasEncryption = isUndecided(asked)
    ? stored.isEncryptedByCluster === true || !isEncrypted(stored.spec)
    : isEncrypted(asked) === isEncrypted(stored.spec);
  const named = wanted.ipam.config.filter(({ subnet }) =>
    request.ipam.config.some(
      (each) => each.subnet.includes(":") === subnet.includes(":") && each.subnet !== "",
    ),
  );
  const isSame = {
    driver: wanted.spec.driver === stored.spec.driver,
    driver_opts: hasEncryption && sameValue(optionsOf(wanted), optionsOf(stored)),
    internal: wanted.spec.internal === stored.spec.internal,
    attachable: wanted.spec.attachable === stored.spec.attachable,
    enable_ipv6: wanted.spec.ipv6Enabled === stored.spec.ipv6Enabled,
    ipam: named.every(({ subnet }) => stored.ipam.config.some((had) => had.subnet === subnet)),
  };
  return Object.entries(isSame).flatMap(([key, same]) => (same ? [] : key));
}
