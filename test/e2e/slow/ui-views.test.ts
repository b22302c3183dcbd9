/** `weft ui` in a real browser, with a fake daemon: the page shows only what is true, and keeps the user's place. */

import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, afterEach, before, beforeEach, describe, test } from "node:test";
import type { Browser, BrowserContext, Locator, Page } from "playwright-core";
import { freeAddress } from "../../../src/base/testing/free-address.ts";
import {
  CONNECTIONS_PER_SECOND,
  FakeDaemon,
} from "../../../src/commands/ui/testing/fake-daemon.ts";
import { aCause, aNode, aService, aTask } from "../../../src/commands/ui/testing/ui-objects.ts";
import { REPOSITORY } from "../../../src/lab/directories.ts";
import { Service } from "../../../src/lab/process.ts";
import { until } from "../../../src/lab/until.ts";
import { browserUnavailable, launchBrowser, SHOWN_MS_MAX } from "../../support/browser.ts";

const PHONE = { width: 390, height: 844 };
const STACK = "search-platform-production";
const PARTS = ["indexer", "query-frontend", "query_backend_reader", "query_backend_writer"];

const port = (PublishedPort: number) => ({
  Protocol: "tcp",
  PublishedPort,
  TargetPort: 80,
  Mode: "ingress",
});
const SERVICES = [
  aService("web", { Name: "shop_web", Stack: "shop", Ports: [port(80), port(443)] }),
  ...PARTS.map((part, n) =>
    aService(`part${n}`, {
      Name: `${STACK}_${part}`,
      Stack: STACK,
      Image: `registry.example.com/search/elasticsearch-oss:8.15.${n}-alpine`,
      Routes: [`${n}.search.internal.example.com`],
    }),
  ),
  ...Array.from({ length: 50 }, (_, n) => aService(`worker${n}`)),
];

describe("the live page's views", { skip: browserUnavailable() ?? false }, () => {
  let browser: Browser;
  let context: BrowserContext;
  let page: Page;
  let directory: string;
  let daemon: FakeDaemon;
  let servers: Service[];
  let address: string;
  let errors: string[];

  async function serve(...flags: readonly string[]): Promise<string> {
    const { host, port } = await freeAddress();
    const argv = [join(REPOSITORY, "bin/weft"), "ui", `--host=unix://${directory}/weft.sock`];
    const server = await Service.start([...argv, `--listen=${host}:${port}`, ...flags], {
      logFile: join(directory, `ui-${servers.length}.log`),
      ready: /\n/,
    });
    servers.push(server);
    return server.output().trim();
  }

  before(async () => {
    browser = await launchBrowser();
  });
  after(() => browser?.close());
  beforeEach(async () => {
    directory = mkdtempSync(join(tmpdir(), "weft-ui-"));
    daemon = new FakeDaemon(join(directory, "weft.sock"));
    daemon.nodes = [aNode("n1", { Role: "manager", Leader: true }), aNode("n2")];
    daemon.services = SERVICES;
    daemon.tasks = [aTask("first", { Slot: 1 }), aTask("second", { Slot: 2, NodeID: "n2" })];
    await daemon.start();
    [servers, errors] = [[], []];
    address = await serve();
    context = await browser.newContext({ viewport: { width: 1280, height: 720 } });
    context.setDefaultTimeout(SHOWN_MS_MAX);
    context.on("weberror", (error) => errors.push(error.error().message));
    page = await context.newPage();
  });
  afterEach(async () => {
    await context.close();
    await Promise.all(servers.map((server) => server.end()));
    await daemon.stop();
    rmSync(directory, { recursive: true });
    assert.deepEqual(errors, []);
  });

  const row = (name: string) =>
    page.locator(".services tr", { has: page.getByRole("link", { name, exact: true }) });
  const heading = (stack: string) => page.locator(".stack button", { hasText: stack });
  const logSays = (text: string | RegExp) =>
    page.locator("dialog footer", { hasText: text }).waitFor();

  function inView(locator: Locator) {
    const look = async () => {
      const box = await locator.boundingBox();
      return box !== null && box.y >= 0 && box.y + box.height <= (page.viewportSize()?.height ?? 0);
    };
    return until(look, { what: `${String(locator)} to be in view` });
  }

  test("a trace is repeated at each click, is in view with its age, and closes", async () => {
    await page.goto(`${address}#web`);
    const button = page.locator(".flow").last().getByRole("button", { name: "n2", exact: true });
    await button.click();
    const trace = page.locator(".trace");
    await trace.filter({ hasText: /n2:443.*\d+ s ago.*served by first/s }).waitFor();
    await inView(trace);
    daemon.tasks = [aTask("third", { Slot: 1 })];
    await button.click();
    await trace.getByText("served by third").waitFor();
    await page.getByLabel("Close the trace").click();
    await trace.waitFor({ state: "detached" });
  });

  test("seven tabs stay current, each with a panel and a log", async () => {
    const tabs = [];
    for (let n = 0; n < 7; n++) {
      tabs.push(await context.newPage());
      await tabs[n]?.goto(`${address}#web/all`);
    }
    await until(() => daemon.openLogs === 7, { what: "seven logs" });
    daemon.tasks = [aTask("third", { Slot: 3 })];
    daemon.print("a new line");
    for (const tab of tabs) {
      await tab.getByText("a new line").waitFor();
      await tab
        .locator(".flow thead", { hasText: /^Clients of3 on n1$/ })
        .first()
        .waitFor();
      await tab.close();
    }
    await until(() => daemon.openLogs === 0, { what: "the end of the logs" });
  });

  test("a log says when it lacks a node's lines or is behind, and resumes with the daemon", async () => {
    await page.goto(`${address}#web/all`);
    await logSays("Following.");
    daemon.silentNodes = ["n2"];
    await logSays("Lines are missing: no answer from n2.");
    daemon.silentNodes = [];
    await logSays("Following.");
    await daemon.stop();
    await logSays("Trying again.");
    await daemon.start();
    await logSays("Following.");
    daemon.print("after the return");
    await page.getByText("after the return").waitFor();
    daemon.print("flood", 5_000);
    await logSays(/The page is \d+ s behind/);
    await logSays("Following.");
    [daemon.nodes, daemon.tasks] = [daemon.nodes.slice(0, 1), daemon.tasks.slice(0, 1)];
    await logSays("Lines are missing: no answer from n2.");
    daemon.services = SERVICES.slice(1);
    await logSays("The service was removed.");
    await page.keyboard.press("Escape");
    await page.locator("aside > header", { hasText: /shop_web.*removed/ }).waitFor();
  });

  test("steady traffic has a gap, and no peak, after a node or the daemon was away", async () => {
    await page.goto(`${address}#web`);
    const line = async () => (await row("web").locator("path").getAttribute("d")) ?? "";
    const drawn = (parts: number) =>
      until(async () => (await line()).split("M").length > parts, {
        what: `a line of ${parts} parts`,
      });
    await drawn(1);
    daemon.silentNodes = ["n2"];
    await page.getByText("The traffic is unknown without an answer from n2.").waitFor();
    await page.locator(".flow", { hasText: "no answer" }).first().waitFor();
    assert.equal(await row("web").locator(".rate").textContent(), "");
    daemon.skip(60_000);
    daemon.silentNodes = [];
    const flow = page.locator(".flow tr", { hasText: /^n2/ }).locator(".flowing").first();
    const rate = /[\d.]+k?/.exec((await flow.textContent()) ?? "")?.[0];
    assert.ok(Number(rate) < 20 * CONNECTIONS_PER_SECOND, `the node's rate is ${rate}`);
    await drawn(2);
    await daemon.stop();
    await page.getByRole("alert").waitFor();
    daemon.skip(60_000);
    await daemon.start();
    await drawn(3);
    assert.match(await line(), /^([ML]\d+,0)+$/, "each point is as high as the highest");
    assert.equal(await page.getByText("Failed tasks").count(), 0);
  });

  test("the notice of an outdated page stands once, beside the panel", async () => {
    await page.goto(`${address}#web`);
    await page.locator(".flow").first().waitFor();
    await page.mouse.wheel(0, 500);
    await daemon.stop();
    await until(async () => (await page.getByText(/weft\.sock/).count()) >= 4, {
      what: "each part's error",
    });
    assert.equal(
      await page
        .getByText(/weft\.sock/)
        .filter({ visible: true })
        .count(),
      1,
    );
    await inView(page.getByRole("alert"));
    const [notice, panel] = [
      await page.getByRole("alert").boundingBox(),
      await page.locator("aside").boundingBox(),
    ];
    assert.ok(notice !== null && panel !== null && notice.x + notice.width <= panel.x);
    await daemon.start();
  });

  test("a page says that 'weft ui' has ended, and that the address of an earlier run has expired", async () => {
    await page.goto(address);
    await page.getByText("All is well").waitFor();
    await servers[0]?.end();
    await page.getByText("Is it still running?").waitFor();
    await serve(`--listen=${new URL(address).host}`);
    await page.getByText("This address has expired.").waitFor();
  });

  test("a reload keeps the search, the order, the folded stacks and the scroll position", async () => {
    await page.goto(address.slice(0, -1));
    await heading(STACK).click();
    await page.getByLabel("Sort by").selectOption("memory");
    await page.locator(".load progress").first().waitFor();
    await row("worker40").click();
    await page.getByLabel("Service worker40").waitFor();
    const top = await page.evaluate("scrollBy(0, -700), scrollY");
    assert.ok(Number(top) > 0);
    await page.reload();
    await page.getByLabel("Service worker40").waitFor();
    const offset = async () => Math.abs(Number(await page.evaluate("scrollY")) - Number(top));
    await page.locator(".load progress").first().waitFor();
    await until(async () => (await offset()) < 2, { what: "the scroll position" });
    assert.equal(await heading(STACK).getAttribute("aria-expanded"), "false");
    await page.getByRole("searchbox").fill("a&b #?");
    await page.getByLabel("Show").selectOption("with problems");
    await page.reload();
    await page.getByText("No service matches.").waitFor();
    const values = page.locator("search :is(input, select)").all();
    assert.deepEqual(await Promise.all((await values).map((one) => one.inputValue())), [
      "a&b #?",
      "with problems",
      "memory",
    ]);
  });

  test("each Back undoes one step, and a closed log is none", async () => {
    const at = (rest: string) => page.waitForURL(address + rest);
    await page.goto(`${address}#n2`);
    await page.getByText("Its services").click();
    await row("worker1").waitFor({ state: "detached" });
    await page.goBack();
    await row("worker1").waitFor();
    await page.getByLabel("Node n2").getByText("Close").click();
    await at("#/");
    await page.getByLabel("Show").focus();
    await page.keyboard.type("/shop_w");
    await row("worker1").waitFor({ state: "detached" });
    await page.keyboard.press("Enter");
    await page.getByLabel("Service shop_web").waitFor();
    await page.locator("aside dt").first().click();
    await page.keyboard.press("ArrowDown");
    assert.equal(await page.locator("aside .content:focus").count(), 1);
    await page.keyboard.press("l");
    await logSays("Following.");
    await page.keyboard.press("Escape");
    await at("?search=shop_w#web");
    await page.goBack();
    await at("?search=shop_w#/");
    await page.goBack();
    await row("worker1").waitFor();
    assert.equal(await page.getByRole("searchbox").inputValue(), "");
  });

  test("beside an open panel, a row has its own name, its whole version and its host name", async () => {
    await page.goto(`${address}#web`);
    for (const [n, part] of PARTS.entries())
      await row(part)
        .filter({ hasText: `8.15.${n}-alpine${n}.search.internal.example.com` })
        .waitFor();
    const cutOff = `[...document.querySelectorAll(".services :is(th, td)")]
      .filter((cell) => cell.scrollWidth > cell.clientWidth).map((cell) => cell.textContent)`;
    assert.deepEqual(await page.evaluate(cutOff), []);
    assert.ok(await row("indexer").locator(".ports").isVisible());
  });

  test("on a phone, a search shows a service of a folded stack, also with many problems", async () => {
    const Causes = Array.from({ length: 5 }, (_, n) => aCause(`problem ${n} `.repeat(20)));
    daemon.services = [...SERVICES, aService("broken", { Condition: "failing", Causes })];
    await page.setViewportSize(PHONE);
    await page.goto(address);
    await heading(STACK).click();
    await row("indexer").waitFor({ state: "detached" });
    await page.getByRole("searchbox").fill("indexer");
    await inView(row("indexer"));
    const { width = 0 } = (await page.getByRole("searchbox").boundingBox()) ?? {};
    assert.ok(width > 300, `the box is ${width} px wide`);
  });

  test("the page has a stack's newest release and its maintenance, and the age of the last snapshot", async () => {
    const Since = new Date(daemon.now() - 3 * 3_600_000).toISOString();
    daemon.releases = { shop: { Number: 7, Result: "good", Since, Running: 7 } };
    await page.goto(address);
    await heading("shop")
      .filter({ hasText: /release 7 good, 3 h ago$/ })
      .waitFor();
    daemon.releases = { shop: { Number: 8, Result: "failed", Since, Running: 7 } };
    await heading("shop")
      .filter({ hasText: "release 8 failed, 3 h ago · release 7 runs" })
      .waitFor();
    daemon.upkeep = { Maintenance: ["shop"], Snapshots: { CompleteAt: Date.parse(Since) } };
    await heading("shop").getByText("in maintenance").waitFor();
    await page.getByText(/1 stack in maintenance.*last complete snapshot 3 h ago/).waitFor();
    assert.doesNotMatch((await heading(STACK).textContent()) ?? "", /release|maintenance/);
  });

  test("with --no-logs, the page offers no log", async () => {
    const Causes = [aCause("exits with status 1", { TaskIDs: ["first"] })];
    daemon.services = [aService("web", { Condition: "failing", Causes })];
    const logLinks = async (url: string) => {
      await page.goto(`${url}#web`);
      await page.getByLabel("Service web").waitFor();
      return await page.getByRole("link", { name: "Log" }).count();
    };
    assert.equal(await logLinks(address), 5);
    assert.equal(await logLinks(await serve("--no-logs")), 0);
  });
});
