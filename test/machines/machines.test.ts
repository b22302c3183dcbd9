/** The Debian package on two emulated servers that have only public addresses. Each test builds on the ones before it. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { parseAnswer } from "../../src/lab/images.ts";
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
const CLIENT = `${PUBLIC}.9`;
const FLOATING = `${PUBLIC}.50`;
const NAME = "shop.example";
/** Each machine has a task of `web`, which answers with the machine's name. */
const STACK = `version: "3.8"
services:
  web:
    image: nginx
    hostname: "{{.Node.Hostname}}"
    ports: ["8080:80"]
    networks: [default, plain]
    deploy:
      mode: global
      update_config: { monitor: 1ms }
      labels:
        weft.http.host: ${NAME}
        weft.http.port: "80"
        weft.http.tls: "off"
        weft.publish.floating: ${FLOATING}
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
  await lab.client().execOk(["ip", "address", "add", `${CLIENT}/24`, "dev", "eth0"]);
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
  await deploy();
  await servesEncrypted();
  const optedOut = await cluster.n2.readableFrames(cluster.n1, () => networkAnswers("outsider"));
  assert.notEqual(optedOut, 0, "the capture sees the network that has opted out");
});

test("an update loses no request", async () => {
  const { n1, client } = cluster;
  await unharmed(
    [client],
    [`http://${n1.ip}:8080/`],
    async () => void (await n1.sh("docker service update --quiet --force shop_web")),
    // More requests would fill an emulated processor.
    { pauseMs: 1_250 },
  );
});

test("a floating address moves between the machines", async () => {
  for (const machine of cluster.hosts) {
    await moveAddress(machine);
    await reachesBoth(() => curl(`http://${FLOATING}:8080/`));
  }
});

test("the worker reboots while it has the floating address, and serves again", async () => {
  await cluster.n2.reboot();
  await servesEncrypted();
});

test("the steps of weft why encrypt a cluster that already runs services", async () => {
  const { n1, n2 } = cluster;
  await n1.sh(UNDO_ENCRYPTION);
  await deploy();
  assert.notEqual(await n2.readableFrames(n1, allAnswers), 0);
  const remark = await n1.shows("weft why", /not encrypted .*: ingress, shop_default\./);
  const steps = /On a manager, run '(.+?)'/.exec(remark)?.[1] ?? assert.fail(remark);
  assert.ok((await n1.run(["weft", "doctor"])).stdout.includes(steps), "the doctor has them too");
  assert.match(await n1.sh(steps), /^Unencrypted networks: +shop_plain$/m);
  await deploy();
  await servesEncrypted();
});

test("the manager loses its power, and keeps its last write", async () => {
  const { n1 } = cluster;
  await moveAddress(n1);
  const id = await n1.sh("docker config create last /etc/hostname");
  await n1.cutPower();
  assert.equal(parseAnswer(await cluster.get(`http://${FLOATING}:8080/`)).task, "n2");
  await n1.powerOn();
  await servesEncrypted();
  assert.equal(await n1.sh("docker config ls --quiet"), id);
});

async function deploy(): Promise<void> {
  const command = "docker stack deploy --detach --resolve-image never -c - shop";
  await cluster.n1.sh(command, { stdin: STACK });
}

async function servesEncrypted(): Promise<void> {
  await cluster.ready();
  assert.equal(await cluster.n2.readableFrames(cluster.n1, allAnswers), 0);
  await cluster.n1.shows("weft why", HEALTHY);
}

/** Weft refuses the move until the machine can serve the address. */
async function moveAddress(to: EmulatedMachine): Promise<void> {
  const commands = `weft floating move ${FLOATING} ${to.name}; ip -4 -brief address`;
  await to.shows(commands, new RegExp(`^en.* ${FLOATING}/`, "m"));
}

async function allAnswers(): Promise<void> {
  await portAnswers();
  await nameAnswers();
  await networkAnswers("caller");
}

/** The tasks also have to see the client's address. */
async function portAnswers(): Promise<void> {
  for (const { ip } of cluster.hosts) {
    const clients = await reachesBoth(() => curl(`http://${ip}:8080/${TEXT}`));
    assert.deepEqual(clients, [CLIENT, CLIENT]);
  }
}

async function nameAnswers(): Promise<void> {
  for (const address of [cluster.n1.ip, cluster.n2.ip, FLOATING])
    await reachesBoth(() => curl("--header", `Host: ${NAME}`, `http://${address}/${TEXT}`));
}

async function networkAnswers(service: string): Promise<void> {
  const task = `$(docker ps --quiet --filter name=shop_${service})`;
  await reachesBoth(() =>
    cluster.n1.sh(`docker exec ${task} timeout 10 wget -qO- http://web/${TEXT}`),
  );
}

/** Repeats the request until the tasks of both machines have answered. Returns the client's address as each saw it. */
async function reachesBoth(request: () => Promise<string>): Promise<readonly string[]> {
  const clients = new Map<string, string>();
  const haveBoth = async () => {
    const { task, client } = parseAnswer(await request());
    clients.set(task, client);
    return cluster.hosts.every(({ name }) => clients.has(name));
  };
  await until(haveBoth, { what: "the tasks of both machines to answer" });
  return [...clients.values()];
}

function curl(...args: readonly string[]): Promise<string> {
  return cluster.client.execOk(["curl", "-fsS", "-m", "10", ...args]);
}
