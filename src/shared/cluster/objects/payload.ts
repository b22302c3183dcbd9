/** Secrets and configs. */
import type { ConfigID, SecretID } from "../../../base/ids.ts";
import type { Labels, ObjectMeta } from "./meta.ts";

/** Largest data in bytes. Docker's error promises one byte less than its check. */
export const PAYLOAD_BYTES_MAX = { secret: 512_000, config: 1_024_000 } as const;

/** A plugin of the managers' hosts that keeps a secret's data. */
export interface SecretDriver {
  readonly name: string;
  readonly options?: Readonly<Record<string, string>>;
}

/** A user's data, which tasks read as a file. Only its labels can change. Other data is another object. */
export interface PayloadSpec {
  readonly name: string;
  readonly labels: Labels;
  /** Base64. */
  readonly data: string;
  /** The format of a template whose placeholders are expanded for each task. */
  readonly templating?: { readonly name: "golang" };
  /** Only in secrets. `data` is empty then, and the managers request it for each task. */
  readonly driver?: SecretDriver;
}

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
