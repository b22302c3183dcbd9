/**
 * The temporary objects of a move. The sender serves its volumes read-only. The receiver's program only forwards a
 * connection, so nothing writes there but the rsync that the command starts and waits for.
 */
import { defined } from "../../../../base/data/defined.ts";
import { createPayload } from "../../../../manager/control/payloads/payload-writes.ts";
import { createService } from "../../../../manager/control/services/service-writes.ts";
import { withPin } from "../../../../manager/control/services/stored-images.ts";
import { findNode } from "../../../../manager/store/queries/finders.ts";
import type { Transaction } from "../../../../manager/store/store.ts";
import { servicesOn } from "../../../../manager/volume-moves/move-users.ts";
import { LABELS } from "../../../../shared/cluster/labels/label-table.ts";
import { decodeValue } from "../../../../shared/cluster/objects/schema.ts";
import {
  type MoveParts,
  type MoveRoute,
  type PinnedImage,
  type Service,
  type ServiceSpec,
  serviceSpec,
  type VolumePlace,
} from "../../../../shared/cluster/objects.ts";
import { packKeyOf } from "../../../../shared/cluster/tasks/packs.ts";
import { isComposeService } from "../../../../shared/cluster/volumes/project-mounts.ts";
import { IDENTITY_NAME, RSYNC_PORT, VOLUMES_PATH } from "./move-answer.ts";

export interface PartsInit {
  /** The beginning of the objects' names. */
  readonly name: string;
  readonly network: string;
  /** A key and its certificate. Each side accepts only a peer that has them too. */
  readonly identity: string;
  readonly image: string;
  readonly pin: PinnedImage | undefined;
  readonly now: string;
}

const RSYNC_CONFIG = `reverse lookup = no
[volumes]
path = ${VOLUMES_PATH}
read only = yes
use chroot = yes
uid = 0
gid = 0
`;
const TLS = "cert=/run/secrets/identity,cafile=/run/secrets/identity,verify=1";
/** The limits of the connection. A peer that does not answer for 30 s ends the copy. */
const TIMEOUTS = "connect-timeout=30,keepalive,keepidle=10,keepintvl=5,keepcnt=4";

export function createParts(tx: Transaction, route: MoveRoute, init: PartsInit): MoveParts {
  const { name, network, identity, now } = init;
  const users = servicesOn(tx, findNode(tx, route.from.nodeID), route.volumes);
  const mounts = users.flatMap(({ spec }) => spec.taskTemplate.containerSpec.mounts ?? []);
  const Secrets = Object.entries({ identity, config: RSYNC_CONFIG }).map(([Name, text]) => {
    const spec = {
      name: `${name}-${Name}`,
      labels: {},
      data: Buffer.from(text).toString("base64"),
    };
    const File = { Name, UID: "0", GID: "0", Mode: 0o400 };
    return { SecretID: createPayload(tx, "secret", spec), SecretName: spec.name, File };
  });
  const copier = (
    side: "from" | "to",
    addresses: readonly string[],
    capabilities: readonly string[],
  ) => {
    const Mounts = route.volumes.map((Source) => {
      const Labels = mounts.find(({ source }) => source === Source)?.volumeOptions?.labels;
      const VolumeOptions = { NoCopy: true, ...defined({ Labels }) };
      return {
        Type: "volume",
        Source,
        Target: `${VOLUMES_PATH}/${Source}`,
        ReadOnly: side === "from",
        VolumeOptions,
      };
    });
    const ContainerSpec = {
      Image: init.image,
      Command: ["socat", "-b65536", ...addresses],
      User: "0:0",
      ReadOnly: true,
      CapabilityDrop: ["ALL"],
      CapabilityAdd: capabilities.map((capability) => `CAP_${capability}`),
      StopSignal: "SIGKILL",
      Mounts,
      Secrets,
    };
    const spec = specOn(route[side], `${name}-${side}`, {
      ContainerSpec,
      Networks: [{ Target: network }],
    });
    return createService(tx, { spec: withPin(spec, init.pin), now });
  };
  return {
    sender: copier(
      "from",
      [
        `OPENSSL-LISTEN:${RSYNC_PORT},fork,nodelay,${TLS}`,
        "EXEC:rsync --server --daemon --config=/run/secrets/config .",
      ],
      ["DAC_OVERRIDE", "SYS_CHROOT", "SETUID", "SETGID"],
    ),
    receiver: copier(
      "to",
      [
        `TCP4-LISTEN:${RSYNC_PORT},bind=127.0.0.1,fork,nodelay`,
        `OPENSSL:${name}-from:${RSYNC_PORT},commonname=${IDENTITY_NAME},nodelay,${TLS},${TIMEOUTS}`,
      ],
      ["DAC_OVERRIDE", "CHOWN", "FOWNER", "FSETID", "MKNOD", "SETFCAP"],
    ),
    fetchers: users.map((user, at) => {
      const spec = fetcherOf(user, route.to, `${name}-image${at + 1}`);
      return createService(tx, { spec, now, ...defined({ registryAuth: user.registryAuth }) });
    }),
    secrets: Secrets.map(({ SecretID }) => SecretID),
    network,
  };
}

/**
 * The service that fetches the image on a node. Its task is rejected if the node cannot get the user's image, or lacks the
 * path of a bind mount.
 */
function fetcherOf(
  { spec: { taskTemplate, labels } }: Service,
  place: VolumePlace,
  name: string,
): ServiceSpec {
  const { image, mounts = [] } = taskTemplate.containerSpec;
  const Mounts = mounts
    // No node has the path of a project's files. Each task brings them along.
    .filter((mount) => packKeyOf(mount) === undefined)
    .filter(
      ({ type, source, bindOptions }) =>
        type === "bind" &&
        !source?.includes("{{") &&
        (!bindOptions?.createMountpoint || isComposeService(labels)),
    )
    .map(({ source, target }) => ({
      Type: "bind",
      Source: source,
      Target: target,
      ReadOnly: true,
    }));
  const spec = specOn(place, name, { ContainerSpec: { Image: image, Command: ["true"], Mounts } });
  return withPin({ ...spec, labels: { [LABELS.hold.name]: "prepared" } }, taskTemplate.pinnedImage);
}

/** The spec of a service with one task on this node. The task claims no volume, and never starts again. */
function specOn({ nodeID }: VolumePlace, Name: string, template: object): ServiceSpec {
  return decodeValue(serviceSpec, {
    Name,
    Labels: { [LABELS.failover.name]: "0", [LABELS.drainTimeout.name]: "0" },
    Mode: { Replicated: { Replicas: 1 } },
    EndpointSpec: { Mode: "dnsrr" },
    TaskTemplate: {
      ...template,
      Placement: { Constraints: [`node.id==${nodeID}`] },
      RestartPolicy: { Condition: "none" },
    },
  });
}
