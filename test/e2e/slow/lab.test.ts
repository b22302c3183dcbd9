/** The lab itself, which all tests with hosts depend on. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { after, before, describe, test } from "node:test";
import { dnsQuery } from "../../../src/lab/dns-query.ts";
import { httpGet, tryGet, untilAnswered } from "../../../src/lab/http-get.ts";
import { parseAnswer } from "../../../src/lab/images.ts";
import { Lab } from "../../../src/lab/lab.ts";
import { startLoad } from "../../../src/lab/load.ts";
import { runOk } from "../../../src/lab/process.ts";
import { REGISTRY } from "../../../src/lab/registry.ts";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { until } from "../../../src/lab/until.ts";
import { type LabMarks, marksOf, tracesOf } from "./lab-traces.ts";

const skip = (await labUnavailable()) ?? false;

describe("a lab", { skip }, () => {
  const credentials = { username: "jane", password: "secret" };
  let lab: Lab;
  before(async () => {
    const images = ["nginx", "busybox", "dns-cache"] as const;
    const registry = { images: ["busybox"], credentials } as const;
    lab = await Lab.create({ hosts: 2, clients: 1, ipv6: true, images, registry });
  });
  after(() => lab?.[Symbol.asyncDispose]());

  test("has hosts with a name, addresses and an Engine of their own", async () => {
    for (const [index, host] of lab.hosts.entries()) {
      assert.equal((await host.execOk(["hostname"])).trim(), `n${index + 1}`);
      assert.equal(host.ip, `192.168.99.${100 + index}`);
      const info = await host.engineJson(["info", "--format", "{{json .}}"]);
      assert.partialDeepStrictEqual(info, { Name: host.name, Driver: "overlay2" });
      assert.match(await host.execOk(["iptables", "-S", "FORWARD"]), /^-P FORWARD DROP$/m);
    }
    const [n1, n2] = [lab.host(1), lab.host(2)];
    for (const address of [n2.ip, n2.ipv6, n2.name]) await n1.execOk(ping(address));
    await lab.client().execOk(ping(n1.ip));
    assert.match(await runOk(["sh", `${n1.runDir}/enter`, "weft", "version"]), /^Weft /);
  });

  test("kills a program and its children after a timeout, and reports its output", async () => {
    const host = lab.host(1);
    const slow = host.exec(["sh", "-c", "echo amiss >&2; exec sleep 4321"], { timeoutMs: 5_000 });
    await assert.rejects(slow, /took longer than 5000 ms[^]*amiss/);
    const isGone = async () => (await host.exec(["pgrep", "-f", "sleep 4321"])).code === 1;
    await until(isGone, { what: "the program to be gone" });
  });

  test("runs containers from its images, which are reachable over the LAN", async () => {
    const [host, client] = [lab.host(1), lab.client()];
    const run = ["run", "-d", "--name", "web", "-p", "8080:80", "nginx"];
    const id = (await host.engineOk(run)).trim();
    const url = `http://${host.ip}:8080/`;
    await untilAnswered(client, url);
    const answer = parseAnswer((await httpGet(client, url)).body);
    assert.equal(answer.task, id.slice(0, 12));
    assert.equal(answer.client, client.ip);
    assert.equal((await tryGet(client, `http://${host.ip}:8081/`)).failure, "refused");

    const dns = (
      await host.engineOk(["run", "-d", "-p", "53:53/udp", "-p", "53:53", "dns-cache"])
    ).trim();
    const isListening = async () => (await host.engine(["logs", dns])).stderr.includes("started");
    await until(isListening, { what: "the DNS server's start" });
    for (const protocol of ["udp", "tcp"] as const) {
      const init = { server: host.ip, protocol, name: "task.test", type: "TXT", times: 2 } as const;
      const answers = await dnsQuery(client, init);
      assert.deepEqual(
        answers.map(({ records }) => records),
        [[dns.slice(0, 12)], [dns.slice(0, 12)]],
      );
    }
    assert.ok((await host.engine(["logs", dns])).stderr.includes(client.ip));
    const neighbour = await host.container(dns);
    assert.equal((await httpGet(neighbour, url)).status, 200);
  });

  test("has loads that count the requests lost by a restart of their server", async () => {
    const [host, client] = [lab.host(1), lab.client()];
    const urls = [`http://${host.ip}:8080/`];
    await using kept = await startLoad(client, { urls, keepAlive: true });
    await using fresh = await startLoad(client, { urls, keepAlive: false });
    const loads = [kept, fresh];
    for (const load of loads) await load.more(50);
    assert.deepEqual(
      loads.map((load) => load.progress().failed),
      [0, 0],
    );
    await host.engineOk(["restart", "web"]);
    const haveFailed = () => loads.every((load) => load.progress().failed > 0);
    await until(haveFailed, { what: "failed requests" });
    for (const load of loads) {
      const { sent, failed, errors, answers } = await load.stop();
      const sum = (counts: Readonly<Record<string, number>>) =>
        Object.values(counts).reduce((total, count) => total + count, 0);
      assert.equal(sum(errors), failed);
      assert.equal(sum(answers), sent - failed);
    }
  });

  test("has images in the LAN's registry, with credentials if required", async () => {
    const host = lab.host(1);
    const refused = await host.engine(["pull", `${REGISTRY}/busybox`]);
    assert.match(refused.stderr, /no basic auth credentials/);
    await host.engineOk(["login", "-u", "jane", "--password-stdin", REGISTRY], {
      stdin: credentials.password,
      env: { DOCKER_CONFIG: "/etc/docker" },
    });
    const pull = ["--config", "/etc/docker", "pull"];
    await host.engineOk([...pull, `${REGISTRY}/busybox`]);
    const missing = await host.engine([...pull, `${REGISTRY}/busybox:1`]);
    assert.match(missing.stderr, /manifest unknown/);
    assert.match(lab.registry.log(), /GET \/v2\/busybox\/manifests\/.* 200/);
  });

  test("can cut the LAN, drop one direction, and change an address", async () => {
    const [n1, n2, client] = [lab.host(1), lab.host(2), lab.client()];
    const reaches = async (to: string, seconds = 10) =>
      (await client.exec(ping(to, seconds))).code === 0;
    await n1.cut();
    assert.equal(await reaches(n1.ip, 1), false);
    assert.equal(await reaches(n2.ip), true);
    await n1.reconnect();
    await until(() => reaches(n1.ip), { what: "n1 after the cut" });

    await n1.loss(100, { direction: "to" });
    assert.equal(await reaches(n1.ip, 1), false);
    // n2 has an entry for n1 again if the ping or its ARP request arrives.
    await n2.execOk(["ip", "neighbour", "flush", "to", n1.ip]);
    await n1.exec(ping(n2.ip, 1));
    assert.notEqual(await n2.execOk(["ip", "neighbour", "show", n1.ip]), "", "it still sends");
    await n1.loss(0);
    assert.equal(await reaches(n1.ip), true);

    await n2.addAddress("192.168.99.150/24");
    assert.equal(await reaches("192.168.99.150"), true);
    await n2.removeAddress("192.168.99.150/24");
    assert.equal(await reaches("192.168.99.150"), false);
  });
});

test("two labs at a time are separate, and neither leaves anything behind", {
  skip,
}, async () => {
  const marks: LabMarks[] = [];
  {
    const init = { hosts: 1, engine: false };
    const [first, second] = await Promise.all([Lab.create(init), Lab.create(init)]);
    await using one = first;
    await using two = second;
    for (const lab of [one, two]) {
      marks.push(marksOf(lab));
      await lab
        .host(1)
        .execOk(["sh", "-c", `mkdir /run/www; echo ${lab.id} > /run/www/index.html`]);
      await lab.host(1).spawn(["busybox", "httpd", "-f", "-h", "/run/www"]);
    }
    for (const lab of [one, two]) {
      const url = `http://${lab.host(1).ip}/`;
      await untilAnswered(lab.client(), url);
      assert.equal((await httpGet(lab.client(), url)).body.trim(), lab.id);
    }
    for (const mark of marks) assert.notDeepEqual(tracesOf(mark), []);
  }
  assert.deepEqual(marks.flatMap(tracesOf), []);
});

for (const signal of ["SIGKILL", "SIGTERM"] as const) {
  test(`a lab whose process got ${signal} is removed by the next sweep`, { skip }, async () => {
    const file = new URL("./lab-holder.ts", import.meta.url).pathname;
    const holder = spawn(process.execPath, [file], { stdio: ["ignore", "pipe", "inherit"] });
    const lines = createInterface(holder.stdout);
    const [line] = (await Promise.race([once(lines, "line"), once(lines, "close")])) as [string?];
    assert.ok(line !== undefined, "the marks of the lab's process");
    const marks = JSON.parse(line) as LabMarks;
    assert.ok(marks.processes.length > 5, "Engine and container among them");
    assert.notDeepEqual(tracesOf(marks), []);
    holder.kill(signal);
    await once(holder, "exit");
    // The lab of another test may sweep first, so only the result counts.
    if (signal === "SIGKILL") Lab.sweep();
    assert.deepEqual(tracesOf(marks), []);
  });
}

function ping(address: string, seconds = 10): string[] {
  return ["busybox", "ping", "-c", "1", "-W", `${seconds}`, address];
}
