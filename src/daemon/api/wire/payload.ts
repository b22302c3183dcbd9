/** Secrets and configs as Docker's JSON has them (api/types/swarm: secret.go, config.go). */
import type {
  Config,
  ConfigReference,
  FileTarget,
  PayloadSpec,
  Secret,
  SecretDriver,
  SecretReference,
} from "../../../shared/cluster/objects.ts";
import { base64 } from "./base64.ts";
import { encodeMeta } from "./meta.ts";
import {
  type Codec,
  labels,
  omittedWhenEmpty,
  oneOf,
  optional,
  required,
  struct,
  text,
  uint32,
} from "./schema.ts";

const FIELDS = {
  name: required("Name", text, ""),
  labels: required("Labels", labels, {}),
  data: omittedWhenEmpty("Data", base64, ""),
  templating: optional(
    "Templating",
    struct<NonNullable<PayloadSpec["templating"]>>("swarm.Driver", {
      name: required(
        "Name",
        oneOf("string", ["golang"], (name) => `unrecognized template type ${name}`),
        "golang",
      ),
    }),
  ),
} as const;

export const secretSpec: Codec<PayloadSpec> = struct<PayloadSpec>("swarm.SecretSpec", {
  name: FIELDS.name,
  labels: FIELDS.labels,
  data: FIELDS.data,
  driver: optional(
    "Driver",
    struct<SecretDriver>("swarm.Driver", {
      name: required("Name", text, ""),
      options: optional("Options", labels),
    }),
  ),
  templating: FIELDS.templating,
});

export const configSpec: Codec<PayloadSpec> = struct<Omit<PayloadSpec, "driver">>(
  "swarm.ConfigSpec",
  FIELDS,
);

/** The data is sent once and never shown. */
export function encodeSecret(secret: Secret) {
  return { ...encodeMeta(secret), Spec: secretSpec.encode({ ...secret.spec, data: "" }) };
}

export function encodeConfig(config: Config) {
  return { ...encodeMeta(config), Spec: configSpec.encode(config.spec) };
}

function fileTarget(goType: string): Codec<FileTarget> {
  return struct<FileTarget>(goType, {
    name: required("Name", text, ""),
    uid: required("UID", text, ""),
    gid: required("GID", text, ""),
    mode: required("Mode", uint32, 0),
  });
}

export const secretReference: Codec<SecretReference> = struct<SecretReference>(
  "swarm.SecretReference",
  {
    file: optional("File", fileTarget("swarm.SecretReferenceFileTarget")),
    secretID: required(
      "SecretID",
      text as Codec<SecretReference["secretID"]>,
      "" as SecretReference["secretID"],
    ),
    secretName: required("SecretName", text, ""),
  },
);

export const configReference: Codec<ConfigReference> = struct<ConfigReference>(
  "swarm.ConfigReference",
  {
    file: optional("File", fileTarget("swarm.ConfigReferenceFileTarget")),
    configID: required(
      "ConfigID",
      text as Codec<ConfigReference["configID"]>,
      "" as ConfigReference["configID"],
    ),
    configName: required("ConfigName", text, ""),
    runtime: optional(
      "Runtime",
      struct<Record<string, never>>("swarm.ConfigReferenceRuntimeTarget", {}),
    ),
  },
);
