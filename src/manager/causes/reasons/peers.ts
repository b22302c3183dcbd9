/** The services as other services find them: by name, by address and by port. */

import { onceForEach } from "../../../base/data/memo.ts";
import { withoutPrefixLength } from "../../../base/net/ip-address.ts";
import { command } from "../../../base/text/shell-command.ts";
import { isOnHostNetwork } from "../../../shared/cluster/networks/predefined-networks.ts";
import type { Network, Service, Task } from "../../../shared/cluster/objects.ts";
import { targetPortsOf } from "../../../shared/cluster/ports/target-ports.ts";
import { isWanted } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { expandHostname } from "../../../shared/cluster/tasks/template.ts";
import { serviceNetworks } from "../../store/queries/service-networks.ts";
import type { Snapshot } from "../../store/store.ts";
import { type Advice, advice, update } from "../commands.ts";
import type { Evidence } from "./reason.ts";

export interface Peer {
  readonly service: Service;
  /** The overlay networks in which it has the name. */
  readonly networks: readonly Network[];
}

export function peerOf(snapshot: Snapshot, service: Service): Peer {
  return {
    service,
    networks: serviceNetworks(snapshot, service.spec).map(({ network }) => network),
  };
}

/** By each name, alias and hostname in lower case. */
export const peersByName = onceForEach(
  (snapshot: Snapshot): ReadonlyMap<string, readonly Peer[]> => {
    const entries = snapshot.list("service").flatMap((service) => {
      const { name, taskTemplate } = service.spec;
      const own = [name, taskTemplate.containerSpec.hostname ?? []].flat();
      return [
        ...own.map((each) => ({ name: each, ...peerOf(snapshot, service) })),
        ...serviceNetworks(snapshot, service.spec).flatMap(
          ({ network, config: { aliases = [] } }) =>
            aliases.map((alias) => ({ name: alias, service, networks: [network] })),
        ),
      ];
    });
    return Map.groupBy(entries, ({ name }) => name.toLowerCase());
  },
);

const servicesWithTemplatedHostname = onceForEach((snapshot: Snapshot) =>
  snapshot
    .list("service")
    .filter(({ spec }) => spec.taskTemplate.containerSpec.hostname?.includes("{{")),
);

const NO_NODE = { hostname: "", platform: { architecture: "", os: "" } };

/** The services whose template gives this hostname, as `etcd-{{.Task.Slot}}` gives etcd-2. That slot need not have a task. */
export function peersByTemplate(snapshot: Snapshot, name: string): readonly Peer[] {
  const slots = (name.match(/\d+/g) ?? []).map(Number);
  const hasName = (task: Task) => {
    const { nodeID = "" } = task;
    const node = { nodeID, ...(snapshot.get("node", nodeID)?.description ?? NO_NODE) };
    return [task, ...slots.map((slot) => ({ ...task, slot }))].some(
      (one) => expandHostname(one, node)?.toLowerCase() === name,
    );
  };
  return servicesWithTemplatedHostname(snapshot)
    .filter(({ id }) => {
      const byNode = new Map(snapshot.tasksOfService(id).map((task) => [task.nodeID, task]));
      return [...byNode.values()].some(hasName);
    })
    .map((service) => peerOf(snapshot, service));
}

/** By each virtual IP and each address of a wanted task. */
export const servicesByAddress = onceForEach((snapshot: Snapshot) => {
  const entries = snapshot.list("service").flatMap((service) => {
    const tasks = snapshot.tasksOfService(service.id).filter(isWanted);
    return [
      ...(service.endpoint?.virtualIPs ?? []).map(({ addr }) => addr),
      ...tasks.flatMap(({ networksAttachments }) =>
        networksAttachments.flatMap(({ addresses }) => addresses),
      ),
    ].map((cidr) => ({ address: withoutPrefixLength(cidr), service }));
  });
  return Map.groupBy(entries, ({ address }) => address);
});

export function sharesNetwork({ snapshot, service }: Evidence, { networks }: Peer): boolean {
  return peerOf(snapshot, service).networks.some((own) => networks.includes(own));
}

/** The advice that gives both a network. Empty if they have one. */
export function joining(evidence: Evidence, peer: Peer): Advice {
  if (sharesNetwork(evidence, peer)) return { fix: "" };
  const [own, other] = [evidence.service.spec, peer.service.spec];
  const onHost = [own, other].find(({ taskTemplate }) => isOnHostNetwork(taskTemplate));
  if (onHost !== undefined) {
    return {
      fix: `Names of services do not work in the host's network, which ${onHost.name} uses. Connect to a node's address and a published port.`,
    };
  }
  const [theirs] = peer.networks;
  if (theirs !== undefined) return advice`Run ${update(own, "--network-add", theirs.spec.name)}.`;
  const [ours] = peerOf(evidence.snapshot, evidence.service).networks;
  if (ours !== undefined) return advice`Run ${update(other, "--network-add", ours.spec.name)}.`;
  const name = `${other.name}-net`;
  const added = (spec: typeof own) => update(spec, "--network-add", name);
  return advice`Run ${command("docker", "network", "create", "--driver", "overlay", name)}, then ${added(other)} and ${added(own)}.`;
}

/** The ports of servers that services seldom publish, by the name of their image. */
export const USUAL_PORTS: ReadonlyMap<string, number> = new Map(
  Object.entries({
    postgres: 5432,
    postgis: 5432,
    mysql: 3306,
    mariadb: 3306,
    redis: 6379,
    valkey: 6379,
    mongo: 27017,
    rabbitmq: 5672,
    memcached: 11211,
    elasticsearch: 9200,
  }),
);

/** The TCP ports at which the service is expected to listen. */
export function expectedPorts(service: Service): readonly number[] {
  const [reference = ""] = service.spec.taskTemplate.containerSpec.image.split("@");
  const usual = USUAL_PORTS.get(reference.split("/").at(-1)?.split(":")[0] ?? "");
  const targets = targetPortsOf(service).filter(({ protocol }) => protocol === "tcp");
  return [...new Set([...targets.map(({ targetPort }) => targetPort), usual ?? []].flat())];
}

/** The target of a port that is only a published one. */
export function targetOf(service: Service, port: number | undefined): number | undefined {
  if (port === undefined || expectedPorts(service).includes(port)) return undefined;
  return service.endpoint?.ports.find(
    ({ protocol, publishedPort }) => protocol === "tcp" && publishedPort === port,
  )?.targetPort;
}
