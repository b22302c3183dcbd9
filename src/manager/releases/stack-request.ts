/** Decodes the request of a deploy. Pure. */
import { present } from "../../base/data/defined.ts";
import { InvalidParameterError } from "../../base/errors.ts";
import {
  type Decoded,
  decodeValue,
  flag,
  labels,
  list,
  optional,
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

/** The settings as the file has them. Docker's CLI sends an empty text for a key that the file lacks. */
const givenConfig = struct("swarm.UpdateConfig", {
  order: optional("Order", text),
  failureAction: optional("FailureAction", text),
});
const givenConfigs = struct("swarm.ServiceSpec", {
  update: optional("UpdateConfig", givenConfig),
  rollback: optional("RollbackConfig", givenConfig),
});

const deployRequest = struct("weft.DeployRequest", {
  networks: required("Networks", list(networkCreateRequest), []),
  secret: required("Secrets", list(secretSpec), []),
  config: required("Configs", list(configSpec), []),
  services: required("Services", list(serviceSpec), []),
  given: required("Services", list(givenConfigs), []),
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

export function decodeDeploy(stack: string, body: unknown): DeployRequest {
  const { secret, config, services, given, ...settings } = decodeValue(deployRequest, body);
  const { files, envFiles, remotes, user, commit, ...others } = settings;
  const origin = { files, user, ...present({ commit, envFiles, remotes }) };
  checkDefinitionSize("the release", origin);
  const specs = services.map(inStoredForm);
  if (new Set(specs.map(({ name }) => name)).size < specs.length)
    throw new InvalidParameterError("two services of the deploy have the same name");
  const choices = Object.fromEntries(specs.map(({ name }, at) => [name, choicesIn(given[at])]));
  return { ...others, stack, payloads: { secret, config }, specs, choices, origin };
}

function choicesIn({ update, rollback }: Decoded<typeof givenConfigs> = {}): readonly Choice[] {
  return [
    ...(update?.order === "stop-first" ? (["update stop-first"] as const) : []),
    ...(rollback?.order === "stop-first" ? (["rollback stop-first"] as const) : []),
    ...(update?.failureAction === "pause" ? (["pause"] as const) : []),
  ];
}
