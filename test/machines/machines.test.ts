/** The Debian package on two emulated machines. Each test builds on the ones before it. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { parseAnswer } from "../../src/lab/images.ts";
import { Lab } from "../../src/lab/lab.ts";
import { lanAddress } from "../../src/lab/lan.ts";
import { until } from "../../src/lab/until.ts";
import { TEXT } from "../kernel/members.ts";
import { buildPackage } from "../release/debian-packages.ts";
import { InstalledCluster, SLEEP } from "../release/installed-cluster.ts";
import { Workstation } from "../release/workstation.ts";
import { EmulatedMachine } from "./emulated-machine.ts";

const FLOATING = lanAddress(50).ipv4;
const NAME = "shop.example";
/** A task on each machine, which answers with the machine's name. */
const ON_BOTH = "--mode global --hostname {{.Node.Hostname}}";

let lab: Lab;
let cluster: InstalledCluster<EmulatedMachine>;
let file: string;

before(async () => {
  file = await buildPackage();
  lab = await Lab.create({ hosts: 0, engine: false });
  const [n1, n2] = [await EmulatedMachine.create(lab, 1), await EmulatedMachine.create(lab, 2)];
  cluster = new InstalledCluster(n1, n2, lab.client());
  await Promise.all([n1.powerOn(), n2.powerOn()]);
});
after(async () => {
  for (const machine of cluster?.hosts ?? []) await machine.cutPower();
  await lab?.[Symbol.asyncDispose]();
});

test("weft setup installs Weft and forms a cluster", async (t) => {
  const { n1, n2, hosts, client } = cluster;
  const user = await Workstation.create(client, file);
  await user.keep("dist", file);
  for (const machine of hosts) await user.meet(machine);
  const { code, stdout, stderr } = await user.setup(`root@${n1.ip} root@${n2.ip} --package dist`);
  assert.equal(code, 0, stdout + stderr);
  await Promise.all(hosts.map((machine) => machine.loadImages()));
  t.diagnostic(await n1.sh("uname -sr; dockerd --version"));
});

test("both machines answer a published port with both tasks", async () => {
  await cluster.create("web", `--publish published=8080,target=80 ${ON_BOTH} nginx`);
  await portAnswers();
});

test("the LAN cannot read an encrypted network", async () => {
  await cluster.n1.sh("docker network create --driver overlay --opt encrypted private");
  await cluster.create("inner", `--network private ${ON_BOTH} nginx`);
  await cluster.create("caller", `--network private --constraint node.hostname==n1 ${SLEEP}`);
  assert.notEqual(await cluster.n2.readableFrames(portAnswers), 0, "the capture sees plain text");
  assert.equal(await cluster.n2.readableFrames(networkAnswers), 0);
});

test("a floating address moves between the machines", async () => {
  await label(`weft.publish.floating=${FLOATING}`);
  for (const machine of cluster.hosts) {
    await moveAddress(machine);
    await reachesBoth(() => curl(`http://${FLOATING}:8080/`));
  }
});

test("the machines and the floating address answer a host name", async () => {
  await label(`weft.http.host=${NAME}`, "weft.http.port=80", "weft.http.tls=off");
  await nameAnswers();
});

test("the worker reboots while it has the floating address", async () => {
  await moveAddress(cluster.n2);
  await cluster.n2.reboot();
  await allAnswers();
});

test("the manager loses its power, and keeps its last write", async () => {
  const { n1 } = cluster;
  await moveAddress(n1);
  const id = await n1.sh("docker config create last /etc/hostname");
  await n1.cutPower();
  assert.equal(parseAnswer(await cluster.get(`http://${FLOATING}:8080/`)).task, "n2");
  await n1.powerOn();
  await allAnswers();
  assert.equal(await n1.sh("docker config ls --quiet"), id);
});

async function label(...labels: readonly string[]): Promise<void> {
  const options = labels.map((one) => `--label-add ${one}`).join(" ");
  await cluster.n1.sh(`docker service update --detach ${options} web`);
}

/** Weft refuses the move until the machine can serve the address. */
async function moveAddress(to: EmulatedMachine): Promise<void> {
  const commands = `weft floating move ${FLOATING} ${to.name}; ip -4 -brief address`;
  await to.shows(commands, new RegExp(`^en.* ${FLOATING}/`, "m"));
}

async function allAnswers(): Promise<void> {
  await cluster.ready();
  await portAnswers();
  await nameAnswers();
  assert.equal(await cluster.n2.readableFrames(networkAnswers), 0);
  await cluster.n1.shows("weft why", /^No problem/m);
}

/** The tasks also have to see the client's address. */
async function portAnswers(): Promise<void> {
  for (const { ip } of cluster.hosts) {
    const clients = await reachesBoth(() => curl(`http://${ip}:8080/${TEXT}`));
    assert.deepEqual(clients, [cluster.client.ip, cluster.client.ip]);
  }
}

async function nameAnswers(): Promise<void> {
  for (const address of [cluster.n1.ip, cluster.n2.ip, FLOATING])
    await reachesBoth(() => curl("--header", `Host: ${NAME}`, `http://${address}/`));
}

async function networkAnswers(): Promise<void> {
  const task = "$(docker ps --quiet --filter name=caller)";
  await reachesBoth(() => cluster.n1.sh(`docker exec ${task} wget -qO- http://inner/${TEXT}`));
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
