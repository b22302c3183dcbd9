/** Beginners' mistakes on real hosts, and what `weft why` says about each. WHY_PRINT=1 prints the answers. */
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { until } from "../../../src/lab/until.ts";
import { Swarm, weft } from "../../support/swarm.ts";

const CREATE = ["service", "create", "-d", "--no-resolve-image", "--stop-signal", "SIGKILL"];
const SLEEP = "busybox sleep 100000";
/** Failed tasks return slowly, to spare the machine. */
const CALM = "--restart-delay 15s";
const WAIT_MS = 240_000;

/** The options of `docker service create`, a shell command if the task has one, and the expected answer. */
const MISTAKES: Readonly<Record<string, readonly [string, string | undefined, RegExp]>> = {
  target: [
    "-p 8081:8080 nginx",
    undefined,
    /nothing listens on 8080\/tcp; the task listens on 80\/tcp/,
  ],
  swapped: ["-p 80:8082 nginx", undefined, /--publish-add 8082:80\/tcp swapped/],
  loopback: [
    "-p 8083:80 busybox httpd -f -p 127.0.0.1:80",
    undefined,
    /listens only on 127\.0\.0\.1/,
  ],
  protocol: [
    "-p 8084:80/udp nginx",
    undefined,
    /nothing listens on 80\/udp; the task listens on 80\/tcp/,
  ],
  memory: [
    `${CALM} --limit-memory 8M busybox`,
    "x=x; while true; do x=$x$x; done",
    /killed at its memory limit of 8 MiB/,
  ],
  health: [
    `${CALM} --health-interval 1s --health-retries 1 --health-cmd nosuchtool ${SLEEP}`,
    undefined,
    /health check fails with status 127[^]*nosuchtool: not found/,
  ],
  crash: [
    `${CALM} busybox`,
    "echo no password; exit 3",
    /status 3, \d+ times in a row[^]*\| no password/,
  ],
  ends: [`${CALM} busybox true`, undefined, /exits with status 0[^]*foreground/],
  job: [
    "--mode replicated-job --restart-condition none busybox false",
    undefined,
    /0 of 1 task completed[^]*is not restarted/,
  ],
  image: [`${CALM} localhost:1/nosuch`, undefined, /No such image[^]*--with-registry-auth/],
  mount: [
    `${CALM} --mount type=bind,src=/no/such,dst=/x ${SLEEP}`,
    undefined,
    /\/no\/such[^]*Create the mount's source/,
  ],
  command: [`${CALM} busybox /nosuch`, undefined, /\/nosuch[^]*Correct the command/],
  constraint: [
    `--constraint node.labels.zone==east ${SLEEP}`,
    undefined,
    /zone==east is not met on n1, n2[^]*--label-add zone=east/,
  ],
  reservation: [
    `--reserve-memory 900G ${SLEEP}`,
    undefined,
    /less than 900 GiB of memory is unreserved on n1, n2/,
  ],
};

describe("weft why", { skip: (await labUnavailable()) ?? false }, () => {
  let swarm: Swarm;
  before(async () => {
    swarm = await Swarm.create({ hosts: 2, images: ["nginx", "busybox"] });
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
    const init = { what: `weft why ${words.join(" ")}`, timeoutMs: WAIT_MS, intervalMs: 2_000 };
    const text = await until(patiently, init).catch(() => Promise.reject(last as Error));
    if (process.env["WHY_PRINT"] === "1") process.stdout.write(`$ ${init.what}\n${text}`);
    return text;
  }

  /** Drops the packets to n2 that match the rule, and no others. */
  async function closed(rule: string): Promise<void> {
    const chain = "chain in { type filter hook input priority -10; };";
    const table = `add table inet wall; delete table inet wall; table inet wall { ${chain} };`;
    await swarm.host(2).execOk(["nft", `${table} add rule inet wall in ${rule} drop`]);
  }

  it("names each mistake in a service, and its commands repair the wrong ports", async () => {
    for (const [name, [options, script]] of Object.entries(MISTAKES)) {
      const shell = script === undefined ? [] : ["sh", "-c", script];
      await swarm.docker(...CREATE, "--name", name, ...options.split(" "), ...shell);
    }
    const repairs = new Map<string, string>();
    for (const [name, [, , expected]] of Object.entries(MISTAKES)) {
      const repair = /Run 'docker (service update [^']+)'/.exec(await says([name], 1, expected));
      if (repair?.[1] !== undefined) repairs.set(name, repair[1]);
    }
    assert.match(
      await swarm.ps("memory"),
      /non-zero exit \(137\) \| the task was killed at its memory limit/,
    );
    assert.match(await swarm.ps("target"), /Running .*"nothing listens on 8080\/tcp/);
    assert.deepEqual([...repairs.keys()], ["target", "swapped", "protocol"]);
    await swarm.remove(...Object.keys(MISTAKES).filter((name) => !repairs.has(name)));
    for (const command of repairs.values()) await swarm.docker(...command.split(" "), "-d");
    await says([], 0, /^No problem in the nodes and 3 services\.\n$/);
    for (const port of [8081, 8082, 8084]) await swarm.answering(port);
    await says(["tagret"], 3, /service tagret not found\. Did you mean 'target'\?/);
    await swarm.remove(...repairs.keys());
  });

  it("names the reason of a rollback", async () => {
    await swarm.create("moved", "--no-resolve-image", "-p", "8086:80", "nginx");
    const elsewhere = ["--args", "httpd -f -p 81", "--image", "busybox", "--no-resolve-image"];
    const guarded = ["--update-failure-action", "rollback", "--update-order", "start-first"];
    await swarm.docker("service", "update", "-d", ...guarded, ...elsewhere, "moved");
    await says(["moved"], 1, /was rolled back: nothing listens on 80\/tcp; the task listens on 81/);
    await swarm.remove("moved");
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
    await swarm.docker(...CREATE, "--name", "web", "--mode", "global", "-p", "8085:80", "nginx");
    await says(["web"], 1, /port 8085\/tcp: address already in use on n2/);
    await n2.engineOk(["rm", "--force", "own"]);
    await says(["web"], 0, /^web is healthy: 2 of 2 tasks running\n$/);
    const worker = await weft(n2, "why", "web");
    assert.deepEqual([worker.code, /not a swarm manager/.test(worker.stderr)], [3, true]);

    await closed("udp dport 4789");
    await says(["web"], 1, /4789\/udp is closed/);
    await closed("th dport 7946");
    await says([], 1, /7946/);
    await n2.cut();
    await says([], 1, /node n2\n[^]*its node does not answer \(n2 is down\)/);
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
