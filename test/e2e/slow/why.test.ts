/** Beginners' mistakes on real hosts, and what `weft why` says about each. WHY_PRINT=1 prints the answers. */

import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { until } from "../../../src/lab/until.ts";
import { Swarm, weft } from "../../support/swarm.ts";
import { ask, PATIENTLY, recover, shell, stateOf } from "../../support/why/advice.ts";
import { CREATE, MISTAKES, SHARED, SLEEP } from "../../support/why/mistakes.ts";
import { UNUSUAL, UNUSUAL_SETUP } from "../../support/why/unusual.ts";

/** Further mistakes wait, so that the hosts stay responsive. */
const SIDE_BY_SIDE = 12;

describe("weft why", { skip: (await labUnavailable()) ?? false }, () => {
  let swarm: Swarm;
  before(async () => {
    swarm = await Swarm.create({ hosts: 2, ipv6: true, images: ["nginx", "busybox", "node"] });
  });
  after(async () => await swarm?.[Symbol.asyncDispose]());

  async function says(
    words: readonly string[],
    code: number,
    expected: RegExp,
    host = swarm.manager,
  ): Promise<string> {
    const look = async () => {
      const result = await weft(host, "why", ...words);
      const text = `${result.stdout}${result.stderr}`;
      assert.match(text, expected);
      assert.equal(result.code, code, text);
      return text;
    };
    let last: unknown;
    const patiently = () =>
      look().catch((error: unknown) => {
        last = error;
        return undefined;
      });
    const init = { what: `weft why ${words.join(" ")}`, ...PATIENTLY };
    const text = await until(patiently, init).catch(() => Promise.reject(last as Error));
    if (process.env["WHY_PRINT"] === "1") process.stdout.write(`$ ${init.what}\n${text}`);
    return text;
  }

  /** Runs the command only once, as a pipeline does. */
  async function ends(words: readonly string[], code: number, expected: RegExp): Promise<void> {
    const text = await shell(
      swarm,
      `weft why ${words.join(" ")} 2>/run/why || echo status $?; cat /run/why`,
    );
    if (process.env["WHY_PRINT"] === "1") process.stdout.write(text);
    assert.match(text, expected);
    assert.equal(Number(/^status (\d+)$/m.exec(text)?.[1] ?? 0), code, text);
  }

  /** Drops the packets to n2 that match the rule, and no others. */
  async function closed(rule: string): Promise<void> {
    const chain = "chain in { type filter hook input priority -10; };";
    const table = `add table inet wall; delete table inet wall; table inet wall { ${chain} };`;
    await swarm.host(2).execOk(["nft", `${table} add rule inet wall in ${rule} drop`]);
  }

  it("names each mistake, and its fix works", { concurrency: SIDE_BY_SIDE }, async (t) => {
    await shell(swarm, [...UNUSUAL_SETUP, ...SHARED].join("; "));
    for (const [name, { options }] of Object.entries(UNUSUAL))
      await shell(swarm, `${CREATE} --name ${name} ${options}`);
    await Promise.all(
      Object.entries(MISTAKES).map(([name, mistake]) =>
        t.test(name, () => recover(swarm, name, mistake)),
      ),
    );
  });

  it("raises no alarm for healthy but unusual services", async () => {
    for (const [name, unusual] of Object.entries(UNUSUAL)) {
      const { Causes } = await stateOf(swarm, name, ({ Condition, Summary, Remarks = [] }) =>
        unusual.says.test([Condition, Summary, ...Remarks].join("; ")),
      );
      assert.deepEqual(Causes, [], name);
    }
    await ends(
      ["--wait", "4m"],
      0,
      /^No problem in the nodes and \d+ services\.\nRemark: on n1: .*\n.* has remarks on: .*\nweft why: settled\n$/,
    );
    await says(["limited-batch"], 0, /Remark: .* throttles .*\n {2}Advice: .* --limit-cpu 0/);
    await says(
      ["innocent"],
      0,
      /^innocent is healthy: .*\n\n  Remark:  nothing listens on 80\/udp.*\n$/,
    );
    await says(["inocent"], 3, /service inocent not found\. Did you mean 'innocent'\?/);
  });

  it("names an overlay subnet that overlaps a host's route, as the doctor does", async () => {
    const overlap = /office overlaps the host's route to 10\.77\.0\.0\/16/;
    await says(["n1"], 0, overlap);
    await says(["n2"], 0, /^node n2 is ready, and reports no problem\n$/);
    assert.match((await weft(swarm.manager, "doctor")).stdout, overlap);
    await swarm.remove(...(await ask(swarm)).Services.map(({ Name }) => Name));
  });

  it("waits for a stack's deploy, and names the reason of its rollback", async () => {
    const deploy = (command: string) => {
      const web = {
        image: "busybox",
        command,
        stop_signal: "SIGKILL",
        ports: ["8086:80"],
        deploy: { update_config: { failure_action: "rollback", order: "start-first" } },
      };
      const spare = { image: "nginx", deploy: { replicas: 0 } };
      const stdin = JSON.stringify({ version: "3.8", services: { web, spare } });
      return swarm.manager.dockerOk(
        ["stack", "deploy", "--resolve-image=never", "-c", "-", "shop"],
        { stdin },
      );
    };
    const wait = ["shop", "--wait", "4m"];
    const settled = /^shop_spare is stopped.*\n\nshop_web is healthy: 1 of 1/;
    const rolledBack = /was rolled back: the program exits with status 1/;
    await deploy("httpd -f");
    await ends(wait, 0, settled);
    await deploy("false");
    await ends(wait, 1, rolledBack);
    await ends(wait, 1, rolledBack);
    await deploy("httpd -f");
    await ends([...wait, "--format", "text"], 0, settled);
    await shell(swarm, `${CREATE} --name endless --mode replicated-job ${SLEEP}`);
    await ends(["endless", "--wait", "1s"], 4, /the time of --wait is over/);
    await ends(["shop", "--wait", "5"], 2, /must be a duration/);
    await swarm.remove("shop_web", "shop_spare", "endless");
  });

  it("names a port that a host's program has, a closed tunnel, and a lost node", async () => {
    const n2 = swarm.host(2);
    await n2.engineOk([
      "run",
      "-d",
      "--name",
      "own",
      "--network",
      "host",
      "busybox",
      "httpd",
      "-f",
      "-p",
      "8085",
    ]);
    await shell(swarm, `${CREATE} --name web --mode global -p 8085:80 nginx`);
    await says(["web"], 1, /port 8085\/tcp: address already in use on n2/);
    await n2.engineOk(["rm", "--force", "own"]);
    await says(["web"], 0, /^web is healthy: 2 of 2 tasks running\n/);
    const worker = await weft(n2, "why", "web");
    assert.deepEqual([worker.code, /not a swarm manager/.test(worker.stderr)], [3, true]);

    await closed("udp dport 4789");
    await says(["web"], 1, /4789\/udp is closed/);
    await closed("th dport 7946");
    await says([], 1, /7946/);
    await n2.cut();
    await says([], 1, /node n2\n[^]*its node does not answer \(n2 is (silent|down)\)/);
  });

  it("answers on a manager that does not lead, and cannot tell when that is cut off", async () => {
    const n2 = swarm.host(2);
    await n2.execOk(["nft", "delete table inet wall"]);
    await n2.reconnect();
    await swarm.allReady();
    await swarm.docker("node", "promote", "n2");
    await says(["web"], 0, /^web is healthy/, n2);
    await n2.cut();
    await says(["web"], 3, /weft: warning: /, n2);
  });
});
