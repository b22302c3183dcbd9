/** Managers, the cluster's state, and the commands that show it. */
import assert from "node:assert/strict";
import { type Features, SLEEP } from "../installed-cluster.ts";

export const OPERATIONS: Features = {
  async "doctor, mesh, trace and gossip describe a service and its nodes"(cluster) {
    const { n1, n2, client } = cluster;
    await cluster.create("web", "-p 8080:80 nginx");
    await cluster.answering(8080);
    for (const host of cluster.hosts) await host.sh("weft doctor");
    assert.match(await n2.sh("weft mesh"), /8080->80\/tcp +n1 +1 /);
    assert.match(await n1.sh(`weft trace ${client.ip} n2:8080`), /web\.1/);
    assert.match(await n2.sh("weft trace web"), /served: task web\.1/);
    assert.match(await n1.sh("weft gossip"), /n2 .*alive/);
  },

  async "the config file opens the metrics for Prometheus"(cluster) {
    const { n2 } = cluster;
    const stdin = JSON.stringify({ "metrics-addr": `${n2.ip}:9480` });
    await n2.sh("cat > /etc/weft/config.json; systemctl restart weft", { stdin });
    const page = await cluster.get(`http://${n2.ip}:9480/metrics`);
    assert.match(page, /^weft_member 1$/m);
    assert.match(page, /^weft_certificate_expiry_timestamp_seconds\{certificate="node"\} \d+$/m);
  },

  async "weft ui serves its page"({ n1 }) {
    await n1.sh("systemd-run --unit page weft ui");
    const address = await n1.shows("journalctl -u page -o cat | grep -o 'http://[^ ]*'", /./);
    assert.match(await n1.sh(`curl -fsSL -b '' '${address}'`), /<script/);
    await n1.sh("systemctl stop page");
  },

  async "the root certificate and the gossip key are replaced"(cluster) {
    const before = await cluster.n1.sh("docker swarm ca");
    await cluster.n1.sh("docker swarm ca --rotate -q; weft gossip rotate-key");
    assert.notEqual(await cluster.n1.sh("docker swarm ca"), before);
    await cluster.ready();
  },

  async "two managers keep their state in the package's etcd"({ n1, n2 }) {
    await n1.sh("docker node promote n2");
    await n2.shows("docker node ls --format {{.ManagerStatus}} | sort", /^Leader\nReachable$/);
    await n2.shows("echo text | docker config create by-n2 -", /./);
    await n1.shows("docker config ls", /by-n2/);
    const programs = "ls -l /proc/*/exe 2>&1 | grep -c /usr/lib/weft/etcd || true";
    for (const host of [n1, n2]) await host.shows(programs, /^1$/);
    // Without a quorum, a second etcd reads a copy of the files.
    await n2.sh("systemctl stop weft");
    await n1.sh("systemctl restart weft; weft backup --allow-outdated /root/alone.backup");
    assert.match(await n1.sh("weft backup --check /root/alone.backup"), / configs?, /);
    await n2.sh("systemctl start weft");
    await n2.shows("docker node ls --format {{.ManagerStatus}} | sort", /^Leader\nReachable$/);
    await n1.sh("docker node demote n2");
    for (const host of [n1, n2]) await host.shows(programs, /^0$/);
  },

  async "weft reconnect gives a node another address"(cluster) {
    const { n1, n2 } = cluster;
    const other = "192.168.99.150";
    const address = "docker node inspect -f {{.Status.Addr}} n2";
    await n2.sh(`ip address add ${other}/24 dev eth0; weft reconnect --advertise-addr ${other}`);
    await n1.shows(address, /\.150$/);
    await n2.sh(`weft reconnect --advertise-addr ${n2.ip} ${n1.ip}`);
    await n1.shows(address, /\.101$/);
    await n2.sh(`ip address del ${other}/24 dev eth0`);
    await cluster.ready();
  },

  async "a manager with autolock needs its key after a restart"(cluster) {
    const { n1 } = cluster;
    await n1.sh("docker swarm update --autolock=true");
    const key = await n1.sh("docker swarm unlock-key -q");
    await n1.sh("systemctl restart weft");
    assert.equal(await n1.sh("docker info -f {{.Swarm.LocalNodeState}}"), "locked");
    await n1.sh("docker swarm unlock; docker swarm update --autolock=false", { stdin: key });
    await cluster.ready();
  },

  async "a backup is restored on a host that was reset"(cluster) {
    const { n1 } = cluster;
    await cluster.create("web", "-p 8080:80 nginx");
    await n1.sh("weft backup /root/cluster.backup; systemctl stop weft; weft reset --force");
    await n1.sh("weft restore /root/cluster.backup; systemctl start weft");
    await n1.sh("weft docker-socket cluster");
    await cluster.ready();
    await cluster.answering(8080);
  },

  async "a Docker Swarm of one host moves to Weft"(cluster) {
    const { n1, n2 } = cluster;
    await n2.sh("docker swarm leave; weft docker-socket engine");
    await n1.sh("docker node rm --force n2");
    await n2.sh(`docker swarm init --advertise-addr ${n2.ip}`);
    await n2.sh("echo hidden | docker secret create key -");
    await n2.sh(`docker service create -d --no-resolve-image --name old --secret key ${SLEEP}`);
    await n2.sh("weft import copy unix:///var/run/docker.sock --save /root/swarm.json");
    await n2.sh("docker swarm leave --force");
    await n2.sh(`weft import copy /root/swarm.json --advertise-addr ${n2.ip} --run`);
    await n2.sh("weft docker-socket cluster");
    await n2.shows("docker exec $(docker ps -q) cat /run/secrets/key", /^hidden$/);
    await n2.sh("docker swarm leave --force");
    await cluster.join();
  },
};
