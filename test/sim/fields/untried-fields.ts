/** The fields without a trial. */
import { TASK } from "./trial.ts";

const GENERIC = `${TASK}.Resources.Reservations.GenericResources`;

/** Docker ignores these too. */
export const IGNORED_BY_DOCKER: Readonly<Record<string, string>> = {
  [`${TASK}.NetworkAttachmentSpec.ContainerID`]: "it is read-only, and its runtime is refused",
  [`${TASK}.Resources.Reservations.Pids`]: "only limits have it in Docker",
  [`${GENERIC}.NamedResourceSpec.Value`]: "no node satisfies a request by name",
  "service.EndpointSpec.Ports.Name": "it is a note for clients and secret drivers",
  "secret.Driver.Options": "the request to a secret's driver has no options",
  "secret.Templating.Options": "the only template driver has no options",
  "config.Templating.Options": "the only template driver has no options",
  "swarm.CAConfig.ExternalCAs.Options": "the only protocol has no options",
};

const ROTATION = "src/manager/ca/root-rotation.test.ts";

/** These need OpenSSL or a real server. Each has the file of its test, and the field's name there. */
export const TESTED_ELSEWHERE: Readonly<Record<string, readonly [file: string, name: string]>> = {
  "swarm.CAConfig.SigningCACert": [ROTATION, "signingCACert"],
  "swarm.CAConfig.SigningCAKey": [ROTATION, "signingCAKey"],
  "swarm.CAConfig.ExternalCAs.URL": [ROTATION, "url"],
  "swarm.CAConfig.ExternalCAs.CACert": [ROTATION, "caCert"],
};
