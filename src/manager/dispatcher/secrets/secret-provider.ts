/** Requests a secret's data from its driver, a Docker plugin. The messages are SwarmKit's (manager/drivers/secrets.go). */

import { SystemError } from "../../../base/errors.ts";
import {
  type EndpointSpec,
  PAYLOAD_BYTES_MAX,
  type Secret,
  type Task,
} from "../../../shared/cluster/objects.ts";
import { asReplica } from "../../../shared/cluster/tasks/one-off.ts";
import { taskName } from "../../../shared/cluster/tasks/task-names.ts";
import { decoder, object, text } from "../../../shared/docker/fields.ts";
import type { Plugins } from "../../../shared/plugins/plugins.ts";

/** The capability of plugins that provide secrets. */
export const SECRET_PROVIDER = "secretprovider";

/** SwarmKit's numbers. */
const MODES = { vip: 0, dnsrr: 1 } as const;
const PROTOCOLS = { tcp: 0, udp: 1, sctp: 2 } as const;
const PUBLISH_MODES = { ingress: 0, host: 1 } as const;

const decodeAnswer = decoder(object({ Value: text, Err: text }));

/** The secret's data for one task, in base64. */
export async function requestSecret(plugins: Plugins, secret: Secret, task: Task): Promise<string> {
  const plugin = await plugins.find(secret.spec.driver?.name ?? "", SECRET_PROVIDER);
  const answer = await plugin.call("SecretProvider.GetSecret", requestFor(secret, task));
  const { Value, Err } = decodeAnswer(answer);
  if (Err !== "") throw new SystemError(Err);
  // Go ignores line breaks.
  const value = Value.replaceAll(/[\r\n]/g, "");
  const data = Buffer.from(value, "base64");
  if (data.toString("base64") !== value) {
    throw new SystemError("the plugin's answer has no base64 in Value");
  }
  if (data.length === 0 || data.length > PAYLOAD_BYTES_MAX.secret) {
    throw new SystemError(
      `secret data must be larger than 0 and less than ${PAYLOAD_BYTES_MAX.secret} bytes`,
    );
  }
  return value;
}

function requestFor({ spec: secret }: Secret, task: Task) {
  const { containerSpec } = task.spec;
  return {
    SecretName: secret.name,
    SecretLabels: secret.labels,
    ServiceHostname: containerSpec.hostname,
    ServiceID: asReplica(task).serviceID,
    ServiceName: asReplica(task).serviceAnnotations.name,
    ServiceLabels: asReplica(task).serviceAnnotations.labels,
    TaskID: task.id,
    TaskName: taskName(task),
    TaskImage: containerSpec.image,
    NodeID: task.nodeID,
    ServiceEndpointSpec: task.endpoint && endpointOf(task.endpoint.spec),
  };
}

function endpointOf({ mode, ports }: EndpointSpec) {
  return {
    Mode: MODES[mode],
    Ports: ports.map(({ name, protocol, targetPort, publishedPort, publishMode }) => ({
      Name: name,
      Protocol: PROTOCOLS[protocol],
      TargetPort: targetPort,
      PublishedPort: publishedPort,
      PublishMode: PUBLISH_MODES[publishMode],
    })),
  };
}
