/** Published ports. */
import assert from "node:assert/strict";
import { startLoad } from "../../../src/lab/load.ts";
import { runOk } from "../../../src/lab/process.ts";
import { until } from "../../../src/lab/until.ts";
import { type Features, SLEEP } from "../installed-cluster.ts";

/** Sends one DNS query for a.fixed.test, and ends with status 0 at its answer. */
const ONE_QUERY = `
exec 3<>/dev/udp/$0/5353
printf '\\0\\1\\1\\0\\0\\1\\0\\0\\0\\0\\0\\0\\1a\\5fixed\\4test\\0\\0\\1\\0\\1' >&3
echo sent
timeout 60 head -c 1 <&3`;

export const PORTS: Features = {
  async "every node answers a TCP port, and the task sees the client's address"(cluster) {
    await cluster.create("web", "-p 8080:80 nginx");
    const { client } = cluster;
    for (const { host } of cluster.hosts) {
      assert.ok((await cluster.get(`http://${host.ip}:8080/`)).includes(`client ${client.ip}\n`));
      assert.ok((await cluster.get(`http://[${host.ipv6}]:8080/`)).includes(` ${client.ipv6}\n`));
    }
    for (const host of cluster.hosts)
      await host.sh("curl -fsS http://127.0.0.1:8080/ http://[::1]:8080/");
  },

  async "a floating address answers over IPv4 and IPv6, and leaves a host that reboots"(cluster) {
    const { n1, n2 } = cluster;
    const addresses = ["192.168.99.50", "fd99::50"];
    const options = `--label weft.publish.floating=${addresses.join()} --constraint node.hostname==n1`;
    await cluster.create("web", `-p 8080:80 ${options} nginx`);
    await n1.shows("weft floating ls", /(?: n\d +n\d +web[^]*){2}/);
    for (const address of addresses) await n1.sh(`weft floating move ${address} n2`);
    const urls = ["http://192.168.99.50:8080/", "http://[fd99::50]:8080/"];
    await using load = await startLoad(cluster.client, { urls, pauseMs: 50 });
    await n2.reboot();
    await load.more(20);
    assert.equal((await load.stop()).failed, 0);
    await n1.shows("weft floating ls", /(?: n1 +n2 +web[^]*){2}/);
  },

  async "two services share a port at different addresses"(cluster) {
    const owners = [
      ["inner", cluster.n1],
      ["outer", cluster.n2],
    ] as const;
    for (const [name, { ip }] of owners)
      await cluster.create(
        name,
        `-p 8080:80 --hostname ${name} --label weft.publish.address=${ip} nginx`,
      );
    for (const [name, { ip }] of owners)
      assert.ok((await cluster.get(`http://${ip}:8080/`)).includes(`task ${name}\n`));
  },

  async "a port in host mode answers at its task's node"(cluster) {
    const port = "published=8080,target=80,mode=host";
    await cluster.create("web", `-p ${port} --constraint node.hostname==n2 nginx`);
    await cluster.get(`http://${cluster.n2.ip}:8080/`);
    await assert.rejects(cluster.client.execOk(["curl", "-m", "5", `${cluster.n1.ip}:8080`]));
  },

  async "a datagram waits for the successor of a service's only task"(cluster) {
    const { n1, client } = cluster;
    const health = "--health-cmd 'test -e /tmp/ready' --health-interval 200ms --health-retries 999";
    const options = `-p 5353:53/udp --constraint node.hostname==n1 ${health} dns-cache`;
    await n1.sh(`docker service create -d --name dns ${options}`);
    const starting = () => n1.shows("docker ps -q --filter health=starting", /^\w+$/);
    await n1.sh(`docker exec ${await starting()} touch /tmp/ready`);
    for (const { ip } of cluster.hosts) {
      const dig = ["dig", "+short", "-p", "5353", `@${ip}`, "a.fixed.test"];
      assert.equal(await until(() => client.execOk(dig), { what: "an answer" }), "192.0.2.53\n");
    }
    await n1.sh("docker service update -d --force dns");
    const successor = await starting();
    const query = await client.spawn(["bash", "-c", ONE_QUERY, cluster.n2.ip]);
    await until(() => query.output().includes("sent"), { what: "the query" });
    await n1.sh(`docker exec ${successor} touch /tmp/ready`);
    await until(() => !query.running, { what: "the query's end" });
    assert.equal(await query.exited, 0);
  },

  async "an SCTP port becomes part of the mesh"(cluster) {
    await cluster.create("sctp", `-p 9000:9000/sctp ${SLEEP}`);
    await cluster.n1.shows("weft mesh", /9000\/sctp/);
  },

  async "an update closes kept connections, and loses no request"(cluster) {
    await cluster.create("web", "-p 8080:80 --replicas 2 --stop-grace-period 1h nginx");
    await cluster.answering(8080);
    const urls = cluster.hosts.map(({ ip }) => `http://${ip}:8080/`);
    await using load = await startLoad(cluster.client, { urls, keepAlive: true, pauseMs: 20 });
    await cluster.n1.sh("docker service update -q --force web");
    await load.more(20);
    assert.deepEqual((await load.stop()).errors, {});
  },

  async "the fast path is loaded"(cluster) {
    await cluster.create("web", "-p 8080:80 --mode global nginx");
    const metrics = "curl -sS --unix-socket /run/weft.sock http://weft/metrics";
    for (const host of cluster.hosts) await host.shows(metrics, /^weft_offload_links [1-9]/m);
  },

  async "a load balancer gets its configuration, and finds tasks by name"(cluster) {
    const { n1, n2 } = cluster;
    const port = "published=8080,target=80,mode=host";
    await cluster.create("web", `-p ${port} --constraint node.hostname==n2 nginx`);
    assert.match(await n1.sh("weft lb haproxy web"), /_80\._tcp\.web\.weft/);
    const dig = ["dig", "+short", "-p", "9353", "@127.0.0.1", "web.weft"];
    const ask = () => runOk(["nsenter", "-t", String(n1.host.pid), "-n", ...dig]);
    await until(async () => (await ask()) === `${n2.ip}\n`, { what: "the task's node by DNS" });
  },
};
