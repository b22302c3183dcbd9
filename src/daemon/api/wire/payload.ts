/** Secrets and configs as Docker's JSON has them (api/types/swarm: secret.go, config.go). */
import {
  type Config,
  configSpec,
  type Secret,
  secretSpec,
} from "../../../shared/cluster/objects.ts";
import { encodeMeta } from "./meta.ts";

/** The data is sent once and never shown. */
export function encodeSecret(secret: Secret) {
  return { ...encodeMeta(secret), Spec: secretSpec.encode({ ...secret.spec, data: "" }) };
}

export function encodeConfig(config: Config) {
  return { ...encodeMeta(config), Spec: configSpec.encode(config.spec) };
}
