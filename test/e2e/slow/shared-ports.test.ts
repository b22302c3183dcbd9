/** Two DNS servers publish port 53 on real hosts, also beside the previous release. The commands are the manual's. */

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import type { OverviewAnswer } from "../../../src/daemon/api/weft/reports/overview-answer.ts";
import { REPOSITORY } from "../../../src/lab/directories.ts";
import { dnsQuery } from "../../../src/lab/dns-query.ts";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { until } from "../../../src/lab/until.ts";
import {
  EarlierVersion,
  PREVIOUS_RELEASE,
  previousProgram,
} from "../../support/earlier-version.ts";
import { Swarm, weft } from "../../support/swarm.ts";

const MANUAL = readFileSync(join(REPOSITORY, "docs/guides/floating-address.md"), "utf8");
const WEFT = join(REPOSITORY, "bin/weft");
const [INNER, OUTER] = ["192.168.99.50", "192.168.99.51"];
const LABEL = "weft.publish.address";

const skip =
  (await labUnavailable()) ?? (await EarlierVersion.unavailable(PREVIOUS_RELEASE)) ?? false;

describe("one port at several addresses", { skip }, () => {
  let swarm: Swarm;
  const run = async (...args: string[]) => (await weft(swarm.manager, ...args)).stdout;

  /** A task answers with its hostname, which is the name of its service. Any other service's answer fails at once. */
  async function answers(server: string, expected: string | undefined): Promise<void> {
    const isRight = async () => {
      const init = { server, name: "task.test", type: "TXT", times: 4, timeoutMs: 1_000 } as const;
      const names = (await dnsQuery(swarm.client(), init)).map(({ records }) => records[0]);
      for (const name of names)
        assert.ok(name === undefined || name === expected, `${name} at ${server}`);
      return names.every((name) => name === expected);
    };
    await until(isRight, { what: `${expected ?? "no service"} at ${server}`, timeoutMs: 180_000 });
  }

  before(async () => {
    swarm = await Swarm.create({ hosts: 2, images: ["dns-cache"] });
  });
  after(() => swarm[Symbol.asyncDispose]());

  it("leads each floating address to its own service", async () => {
    const commands = [...MANUAL.matchAll(/^- `docker (service create -p 53:53\/udp .*) dns`$/gm)];
    assert.equal(commands.length, 2);
    for (const [, command = ""] of commands)
      await swarm.docker(...command.split(" "), "-d", "--hostname={{.Service.Name}}", "dns-cache");
    await answers(INNER, "inner");
    await answers(OUTER, "outer");
    await answers(swarm.host(2).ip, undefined);
  });

  it("is refused when the addresses overlap", async () => {
    const update = (...args: string[]) =>
      swarm.refused("service", "update", "-d", ...args, "outer");
    assert.match(
      await update("--label-rm", LABEL),
      /port '53' is already in use by service 'inner'/,
    );
    assert.match(
      await update("--label-add", `${LABEL}=192.168.99.0/24`),
      /answer at 192.168.99.50/,
    );
    const stack = `{ version: "3.8", services: { dns: { image: dns-cache, ports: ["53:53/udp"] } } }`;
    const { stderr } = await swarm.manager.docker(["stack", "deploy", "-c", "-", "lan"], {
      stdin: stack,
    });
    assert.match(stderr, /limit service 'lan_dns' to some addresses/);
  });

  it("is told apart by the commands and the page", async () => {
    await swarm.meshApplied();
    const mesh = await run("mesh");
    assert.match(mesh, /^inner +192.168.99.50:53->53\/udp +n2 +1 +0 +0 /m);
    assert.match(mesh, /^outer +192.168.99.51:53->53\/udp +n2 +1 +0 +0 /m);
    assert.match(
      await run("trace", "outer"),
      /inner has the same port at 192.168.99.50[^]*served: task outer/,
    );
    const { Traffic } = (await swarm.api("/weft/overview")) as OverviewAnswer;
    assert.deepEqual(
      new Set(Object.values(Traffic).flatMap(Object.keys)),
      new Set(["udp/53", "udp/53#1"]),
    );
  });

  it("sends no client to the other service when a worker and the manager return to the previous release", async () => {
    const previous = await previousProgram();
    const [n1, n2] = [swarm.host(1), swarm.host(2)];
    await swarm.docker(
      "service",
      "update",
      "-d",
      "--label-add",
      `${LABEL}=${n1.ip},${n2.ip}`,
      "outer",
    );
    await answers(n2.ip, "outer");
    assert.match(await n2.execOk(["ss", "-Hlnu", "sport = :53"]), new RegExp(` ${n2.ip}:53 `));
    for (const program of [previous, WEFT]) {
      for (const host of [n2, n1]) {
        await host.replaceDaemon(program);
        await swarm.allReady();
        await swarm.meshApplied();
        for (const address of [n1.ip, n2.ip, OUTER]) await answers(address, "outer");
        await answers(INNER, "inner");
      }
    }
  });

  it("stays with the service that is left", async () => {
    await swarm.docker("service", "rm", "inner");
    for (const host of swarm.hosts) {
      const isOrdinary = async () =>
        !(await host.execOk(["nft", "list", "ruleset"])).includes("shared");
      await until(isOrdinary, { what: `the usual rules on ${host.name}` });
      await answers(host.ip, "outer");
    }
    await answers(OUTER, "outer");
    await answers(INNER, undefined);
  });
});
