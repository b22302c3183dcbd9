/** Secrets and configs. */
import type { ConfigID, SecretID } from "../../../base/ids.ts";
import { base64 } from "./base64.ts";
import type { ObjectMeta } from "./meta.ts";
import {
  type Codec,
  type Decoded,
  labels,
  omittedWhenEmpty,
  oneOf,
  optional,
  required,
  struct,
  text,
} from "./schema.ts";

/** Largest data in bytes. Docker's error promises one byte less than its check. */
export const PAYLOAD_BYTES_MAX = { secret: 512_000, config: 1_024_000 } as const;

/** A plugin of the managers' hosts that keeps a secret's data. */
const secretDriver = struct("swarm.Driver", {
  name: required("Name", text, ""),
  options: optional("Options", labels),
});
export type SecretDriver = Decoded<typeof secretDriver>;

const content = {
  name: required("Name", text, ""),
  labels: required("Labels", labels, {}),
  /** Base64. */
  data: omittedWhenEmpty("Data", base64, ""),
};

/** The format of a template whose placeholders are expanded for each task. */
const templating = optional(
  "Templating",
  struct("swarm.Driver", {
    name: required(
      "Name",
      oneOf("string", ["golang"], (name) => `unrecognized template type ${name}`),
      "golang",
    ),
  }),
);

export const secretSpec = struct("swarm.SecretSpec", {
  ...content,
  /** Only in secrets. `data` is empty then, and the managers request it for each task. */
  driver: optional("Driver", secretDriver),
  templating,
});
/** A user's data, which tasks read as a file. Only its labels can change. Other data is another object. */
export type PayloadSpec = Decoded<typeof secretSpec>;

export const configSpec: Codec<PayloadSpec> = struct("swarm.ConfigSpec", {
  ...content,
  templating,
});

interface PayloadObject extends ObjectMeta {
  readonly spec: PayloadSpec;
  /** Only in an old version: the name under which other content has replaced it. */
  readonly oldVersionOf?: string;
}

/** Managers send its data only to nodes whose tasks need it. The API never returns it. */
export interface Secret extends PayloadObject {
  readonly id: SecretID;
}

export interface Config extends PayloadObject {
  readonly id: ConfigID;
}

export type Payload = Secret | Config;
export type PayloadKind = "secret" | "config";
