/** `weft setup` on two servers that have only public addresses. Each test builds on the ones before it. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { Lab } from "../../src/lab/lab.ts";
import { runOk } from "../../src/lab/process.ts";
import { until } from "../../src/lab/until.ts";
import { TEXT } from "../kernel/members.ts";
import { buildPackage } from "../release/debian-packages.ts";
import { InstalledCluster } from "../release/installed-cluster.ts";
import { Workstation } from "../release/workstation.ts";
import { unharmed } from "../support/load.ts";
import { EmulatedMachine } from "./emulated-machine.ts";

/** A range for documentation (RFC 5737). */
const PUBLIC = "203.0.113";
const NAME = "shop.example";
/** Requests enter at n1, and the servers run on n2. So each request crosses the link between the machines. */
const STACK = `version: "3.8"
services:
  web:
    image: nginx
    ports: ["8080:80"]
    networks: [default, plain]
    deploy:
      replicas: 2
      placement: { constraints: [node.hostname==n2] }
      update_config: { monitor: 1ms }
      labels: { weft.http.host: ${NAME}, weft.http.port: "80", weft.http.tls: "off" }
  caller: &caller
    image: busybox
    command: sleep 100000
    stop_signal: SIGKILL
    deploy: { placement: { constraints: [node.hostname==n1] } }
  outsider: { <<: *caller, networks: [plain] }
networks:
  plain: { driver_opts: { encrypted: "false" } }
`;
const UNDO_ENCRYPTION = `docker stack rm shop
weft encryption off
echo y | docker network rm ingress
docker network create --driver overlay --ingress ingress`;
const HEALTHY = /^No problem(?![^]*not encrypted)/m;

let lab: Lab;
let cluster: InstalledCluster<EmulatedMachine>;
let file: string;

before(async () => {
  file = await buildPackage();
  lab = await Lab.create({ hosts: 0, engine: false });
  await runOk(lab.lan.enter(["ip", "address", "add", `${PUBLIC}.1/24`, "dev", "br0"]));
  await lab.client().execOk(["ip", "address", "add", `${PUBLIC}.9/24`, "dev", "eth0"]);
  const n1 = await EmulatedMachine.create(lab, 1, PUBLIC);
  const n2 = await EmulatedMachine.create(lab, 2, PUBLIC);
  cluster = new InstalledCluster(n1, n2, lab.client());
  await Promise.all([n1.powerOn(), n2.powerOn()]);
});
after(async () => {
  for (const machine of cluster?.hosts ?? []) await machine.cutPower();
  await lab?.[Symbol.asyncDispose]();
});

test("weft setup switches the encryption on, and a second run changes nothing", async () => {
  const { n1, n2, hosts, client } = cluster;
  const user = await Workstation.create(client, file);
  await user.keep("dist", file);
  for (const machine of hosts) await user.meet(machine);
  const words = `root@${n1.ip} root@${n2.ip} --package dist`;
  const { code, stdout, stderr } = await user.setup(words);
  assert.equal(code, 0, stdout + stderr);
  assert.match(stdout, /\nPlan\n[^]* encrypt the traffic between the hosts[^]*\nProgress\n/);
  assert.match((await user.setup(`${words} --dry-run`)).stdout, /need no change/);
  await Promise.all(hosts.map((machine) => machine.loadImages()));
});

test("the link shows no request to a published port, a host name or a virtual IP", async () => {
  const { n2 } = cluster;
  await deploy();
  assert.equal(await n2.readableFrames(allAnswer), 0);
  const optedOut = await n2.readableFrames(() => callFrom("outsider"));
  assert.notEqual(optedOut, 0, "the capture sees the network that has opted out");
});

test("an update loses no request", async () => {
  const { n1, client } = cluster;
  await unharmed(
    [client],
    [`http://${n1.ip}:8080/`],
    async () => void (await n1.sh("docker service update --quiet --force shop_web")),
    { pauseMs: 250 },
  );
});

test("a rebooted host serves again, and its traffic is still encrypted", async () => {
  const { n1, n2 } = cluster;
  await n2.reboot();
  await cluster.ready();
  assert.equal(await n2.readableFrames(allAnswer), 0);
  await n1.shows("weft why", HEALTHY);
});

test("the steps of weft why encrypt a cluster that already runs services", async () => {
  const { n1, n2 } = cluster;
  await n1.sh(UNDO_ENCRYPTION);
  await deploy();
  assert.notEqual(await n2.readableFrames(allAnswer), 0);
  const remark = await n1.shows("weft why", /not encrypted .*: ingress, shop_default\./);
  const steps = /On a manager, run '(.+?)'/.exec(remark)?.[1] ?? assert.fail(remark);
  assert.ok((await n1.run(["weft", "doctor"])).stdout.includes(steps), "the doctor has them too");
  assert.match(await n1.sh(steps), /^Unencrypted networks: +shop_plain$/m);
  await deploy();
  await n1.shows("weft why", HEALTHY);
  assert.equal(await n2.readableFrames(allAnswer), 0);
});

async function deploy(): Promise<void> {
  const command = "docker stack deploy --detach --resolve-image never -c - shop";
  await cluster.n1.sh(command, { stdin: STACK });
}

async function allAnswer(): Promise<void> {
  const { n1, client } = cluster;
  await cluster.get(`http://${n1.ip}:8080/${TEXT}`);
  const byName = ["curl", "-fsS", "-m", "10", "-H", `Host: ${NAME}`, `http://${n1.ip}/${TEXT}`];
  await until(() => client.execOk(byName), { what: `an answer for ${NAME}` });
  await callFrom("caller");
}

async function callFrom(service: string): Promise<void> {
  const task = `$(docker ps --quiet --filter name=shop_${service})`;
  const request = () =>
    cluster.n1.sh(`docker exec ${task} timeout 10 wget -qO- http://web/${TEXT}`);
  await until(request, { what: `an answer to ${service}` });
}
