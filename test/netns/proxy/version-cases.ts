/** Requests for a route whose tasks have two versions. Each version has a script that the other one lacks. */
import assert from "node:assert/strict";
import { after, before, it } from "node:test";
import { until } from "../../../src/lab/until.ts";
import type { ProxyRoute, ProxyServer } from "../../../src/node/proxy/proxy.ts";
import { assertSpread } from "../../support/random-spread.ts";
import { ask, respond, tally } from "./clients.ts";
import { ProxyHost, route } from "./proxy-host.ts";
import type { Task } from "./tasks.ts";

const URL = "http://shop.test";
const REPEATS = { takesRepeats: true } as const;

export function versionCases(root?: string): void {
  let host: ProxyHost;
  const tasks: Task[] = [];
  let old: Task;
  let next: Task;
  before(async () => {
    host = ProxyHost.create(root);
    for (let at = 0; at < 9; at++) tasks.push(await host.task(`old${at}`));
    [old, next] = [tasks[0] ?? assert.fail(), await host.task("new")];
    tasks.push(next);
  });
  after(() => host[Symbol.asyncDispose]());

  const serve = (servers: readonly ProxyServer[], more: Partial<ProxyRoute> = {}) =>
    host.apply([route("other", [old]), route("shop", [], { servers, ...more })]);
  const nineAndOne = () =>
    tasks.map((one) => one.server(one === old || one === next ? REPEATS : {}));

  /** The number of times that tasks have got the request, which ends in 404. */
  async function triesOf(method: string, path: string, headers = {}): Promise<number> {
    const count = () => tasks.flatMap(({ requests }) => requests).length;
    const earlier = count();
    assert.equal(await ask(URL + path, { method, headers }), "404");
    return count() - earlier;
  }

  it("every request for a script finds the version that has it, also beside others", async () => {
    for (const options of [{}, { compress: true }] as const) {
      await serve(nineAndOne(), { options });
      const clients = ["new", "old", "new", "old"].map((one) => tally(30, `${URL}/only/${one}`));
      const answers = (await Promise.all(clients)).flatMap((one) => Object.keys(one));
      assert.deepEqual(new Set(answers.map((one) => one.slice(0, 3))), new Set(["new", "old"]));
      assert.deepEqual(await tally(10, `${URL}/only/new`, { method: "HEAD" }), { "": 10 });
      const headers = { "accept-encoding": "gzip" };
      const script = (await respond(`${URL}/only/new`, { headers })).resume();
      assert.equal(script.headers["content-encoding"], options.compress && "gzip");
    }
  });

  it("a real 404 reaches its client and counts once, and only GET and HEAD are repeated", async () => {
    await serve(nineAndOne());
    const refused = async () => (await host.counts()).get("shop")?.requests["4xx"] ?? 0;
    const earlier = await refused();
    assert.equal(await triesOf("GET", "/only/none"), 3);
    assert.equal(await refused(), earlier + 1);
    for (const method of ["POST", "PUT", "DELETE", "PATCH", "OPTIONS"])
      assert.equal(await triesOf(method, "/only/none"), 1, method);
  });

  it("a repeat passes no limit of its route", async () => {
    await serve(nineAndOne(), { allow: ["10.0.0.0/8"] });
    assert.equal(await ask(`${URL}/only/new`), "403");
  });

  it("a canary keeps its share of one client's requests", async () => {
    await serve([old.server({ ...REPEATS, share: 0.8 }), next.server({ ...REPEATS, share: 0.2 })]);
    const answers = await tally(600, `${URL}/`, { headers: { "user-agent": "Mozilla/5.0" } });
    const draws = Object.entries(answers).flatMap(([name, count]) => Array(count).fill(name));
    assertSpread(draws, { old0: { share: 0.8 }, new: { share: 0.2, min: 65, max: 180 } });
  });

  it("a browser stays with one task, while other browsers and programs at its address spread", async () => {
    await serve([old.server(REPEATS), next.server(REPEATS)], { keepsBrowsers: true });
    const tasksOf = async (agent: string, times: number) =>
      Object.keys(await tally(times, `${URL}/`, { headers: { "user-agent": agent } })).sort();
    const chosen: string[] = [];
    for (let at = 0; at < 12; at++) chosen.push(...(await tasksOf(`Mozilla/5.0 (${at})`, 5)));
    assert.equal(chosen.length, 12);
    assert.deepEqual(new Set(chosen), new Set(["new", "old0"]));
    assert.deepEqual(await tasksOf("curl/8.0", 30), ["new", "old0"]);
  });

  it("a sticky client gets the other version's scripts, and keeps its slot and its own 404s", async () => {
    await serve([
      old.server({ ...REPEATS, slot: 1 }),
      next.server({ ...REPEATS, slot: 2, share: 0 }),
    ]);
    const [cookie = ""] = (await respond(`${URL}/`)).resume().headers["set-cookie"] ?? [];
    const headers = { cookie: cookie.split(";")[0] ?? "" };
    await serve([old.server({ ...REPEATS, slot: 1 }), next.server({ ...REPEATS, slot: 2 })]);
    const script = (await respond(`${URL}/only/new/app.js`, { headers })).resume();
    assert.deepEqual([script.statusCode, script.headers["set-cookie"]], [200, undefined]);
    assert.deepEqual(await tally(20, `${URL}/app.js`, { headers }), { old0: 20 });
    assert.equal(await triesOf("GET", "/only/new/cart", headers), 1);
  });

  it("a leaving version gets only repeats, and then its connections and the repeats end", async () => {
    const draining = { state: "draining", share: 0 } as const;
    await serve([old.server({ ...REPEATS, ...draining }), next.server(REPEATS)]);
    await host.restartDaemon();
    await serve([old.server({ ...REPEATS, ...draining }), next.server(REPEATS)]);
    assert.deepEqual(await tally(20, `${URL}/`), { new: 20 });
    assert.deepEqual(await tally(20, `${URL}/only/old`), { old0: 20 });
    await host.apply([route("shop", [], { servers: [old.server(draining), next.server()] })]);
    await until(() => old.connections.size === 0, { what: "the end of its connections" });
    assert.equal(await triesOf("GET", "/only/old"), 1);
  });
}
