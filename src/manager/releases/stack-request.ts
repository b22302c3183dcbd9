/** Decodes the request of a deploy. Pure. */
import { type Json, listOf, recordOf } from "../../base/data/decode.ts";
import { present } from "../../base/data/defined.ts";
import { InvalidParameterError } from "../../base/errors.ts";
import {
  type Codec,
  decodeValue,
  flag,
  labels,
  required,
  struct,
  text,
  texts,
} from "../../shared/cluster/objects/schema.ts";
import {
  configSpec,
  type Labels,
  type PayloadKind,
  type PayloadSpec,
  type ServiceSpec,
  secretSpec,
  serviceSpec,
} from "../../shared/cluster/objects.ts";
import { checkDefinitionSize } from "../control/limits.ts";
import {
  type NetworkCreateRequest,
  networkCreateRequest,
} from "../control/networks/network-request.ts";
import { inStoredForm } from "../control/services/service-checks.ts";
import type { Choice, ReleaseOrigin } from "../store/records/releases.ts";

export interface DeployRequest {
  readonly stack: string;
  readonly networks: readonly NetworkCreateRequest[];
  readonly payloads: Readonly<Record<PayloadKind, readonly PayloadSpec[]>>;
  readonly specs: readonly ServiceSpec[];
  readonly choices: Readonly<Record<string, readonly Choice[]>>;
  readonly prunes: boolean;
  readonly inactive: readonly string[];
  readonly logins: Labels;
  readonly isNamed: boolean;
  readonly origin: ReleaseOrigin;
}

const settings = struct("weft.DeployRequest", {
  prunes: required("Prune", flag, false),
  inactive: required("Inactive", texts, []),
  logins: required("Logins", labels, {}),
  isNamed: required("IsNamed", flag, false),
  files: required("Files", texts, []),
  envFiles: required("EnvFiles", texts, []),
  remotes: required("Remotes", texts, []),
  user: required("User", text, ""),
  commit: required("Commit", text, ""),
});

export function decodeDeploy(stack: string, body: Json): DeployRequest {
  const { files, envFiles, remotes, user, commit, ...others } = decodeValue(settings, body);
  const origin = { files, user, ...present({ commit, envFiles, remotes }) };
  checkDefinitionSize("the release", origin);
  const specs = decodeAll(serviceSpec, body["Services"]).map(inStoredForm);
  const names = specs.map(({ name }) => name);
  if (new Set(names).size < names.length)
    throw new InvalidParameterError("two services of the deploy have the same name");
  const choices = listOf(body["Services"]).map((service, at) => [names[at], choicesIn(service)]);
  return {
    ...others,
    stack,
    networks: decodeAll(networkCreateRequest, body["Networks"]),
    payloads: {
      secret: decodeAll(secretSpec, body["Secrets"]),
      config: decodeAll(configSpec, body["Configs"]),
    },
    specs,
    choices: Object.fromEntries(choices) as DeployRequest["choices"],
    origin,
  };
}

function decodeAll<T>(codec: Codec<T>, bodies: unknown): readonly T[] {
  return listOf(bodies).map((body) => decodeValue(codec, body));
}

/** Docker's CLI sends an empty text for a key that the file lacks. */
function choicesIn(service: unknown): readonly Choice[] {
  const [update, rollback] = ["UpdateConfig", "RollbackConfig"].map((key) =>
    recordOf(recordOf(service)[key]),
  );
  return [
    ...(update?.["Order"] === "stop-first" ? (["update stop-first"] as const) : []),
    ...(rollback?.["Order"] === "stop-first" ? (["rollback stop-first"] as const) : []),
    ...(update?.["FailureAction"] === "pause" ? (["pause"] as const) : []),
  ];
}
