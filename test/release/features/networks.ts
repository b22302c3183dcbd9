/** Networks between containers. */
import { hasWireGuard } from "../../support/wireguard.ts";
import { type Features, type InstalledCluster } from "../installed-cluster.ts";

export const NETWORKS: Features = {
  async "a container in an overlay network reaches a service on another node by name"(cluster) {
    await cluster.n1.sh("docker network create -d overlay --attachable plain");
    await reachByName(cluster, "plain");
  },

  async "an encrypted network works, or names the missing WireGuard"(cluster, t) {
    const { n1 } = cluster;
    await n1.sh("docker network create -d overlay --attachable --opt encrypted private");
    if (await hasWireGuard()) {
      await reachByName(cluster, "private");
      await n1.sh("weft encryption rotate-keys");
      return;
    }
    await n1.sh("docker service create -d --name web --network private nginx");
    await n1.shows("docker service ps --no-trunc web", /has no WireGuard in its kernel/);
    t.skip("this kernel has no WireGuard");
  },

  async "a task has an address of the LAN"(cluster) {
    const { n1, n2 } = cluster;
    const settings = "--subnet 192.168.99.0/24 --ip-range 192.168.99.32/28 --opt parent=eth0";
    for (const host of cluster.hosts)
      await host.sh(`docker network create --config-only ${settings} settings`);
    await n1.sh("docker network create -d macvlan --scope swarm --config-from settings lan");
    await cluster.create("web", "--network lan --constraint node.hostname==n2 nginx");
    const format = "{{.NetworkSettings.Networks.lan.IPAddress}}";
    await cluster.get(`http://${await n2.sh(`docker inspect -f ${format} $(docker ps -q)`)}/`);
  },
};

async function reachByName(cluster: InstalledCluster, network: string): Promise<void> {
  await cluster.create("web", `--network ${network} --constraint node.hostname==n2 nginx`);
  for (const name of ["web", "tasks.web"]) {
    const request = `docker run --rm --network ${network} busybox wget -q -O - ${name}`;
    await cluster.n1.shows(request, /^task /);
  }
}
