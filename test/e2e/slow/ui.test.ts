/** The page of `weft ui` in a real browser, while a cluster changes. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { type Browser, chromium, type Page } from "playwright-core";
import { freeAddress } from "../../../src/base/testing/free-address.ts";
import { REPOSITORY } from "../../../src/lab/directories.ts";
import { Lab } from "../../../src/lab/lab.ts";
import { Service } from "../../../src/lab/process.ts";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { until } from "../../../src/lab/until.ts";
import { Swarm } from "../../support/swarm.ts";

const CHROMIUM = "/usr/bin/chromium";
const skip =
  (await labUnavailable()) ??
  (existsSync(CHROMIUM) ? false : "Debian's package chromium is missing");
/** Changes reach the page within a second; a busy machine takes longer. */
const SHOWN_MS_MAX = 60_000;
const UPDATED_MS_MAX = 60_000;

describe("the live page", { skip }, () => {
  let swarm: Swarm;
  let server: Service;
  let browser: Browser;
  let page: Page;
  const problems: string[] = [];

  before(async () => {
    swarm = new Swarm(await Lab.create({ hosts: 2, images: ["nginx"] }));
    await Promise.all(swarm.hosts.map((host) => host.startDaemon()));
    await swarm.form();
    await swarm.create("shop", "-p", "8080:80", "--replicas", "2", "nginx");
    const { host, port } = await freeAddress();
    const { weftSocket, runDir } = swarm.manager;
    const argv = [join(REPOSITORY, "bin/weft"), "ui", "--host", `unix://${weftSocket}`];
    server = await Service.start([...argv, "--listen", `${host}:${port}`], {
      logFile: join(runDir, "ui.log"),
    });
    await until(() => server.output().includes("\n"), { what: "the page's address" });
    browser = await chromium.launch({ executablePath: CHROMIUM, args: ["--disable-gpu"] });
    page = await browser.newPage();
    page.setDefaultTimeout(SHOWN_MS_MAX);
    page.on("pageerror", (error) => problems.push(error.message));
    page.on("console", (message) => problems.push(message.text()));
    await page.goto(server.output().trim());
  });
  after(async () => {
    await browser?.close();
    await server?.end();
    await swarm?.[Symbol.asyncDispose]();
  });

  test("shows nodes and services, and of a chosen one where its port's clients go", async () => {
    await page.getByText("2 of 2 nodes ready, 1 services").waitFor();
    await page.getByRole("button", { name: /^shop 2\/2 :8080/ }).click();
    await page.getByRole("heading", { name: "shop", exact: true }).waitFor();
    const client = swarm.lab.client();
    const flowing = page.locator("td .flowing").first();
    await until(
      async () => {
        await client.execOk(["curl", "-s", `http://${swarm.host(2).ip}:8080/`]);
        return await flowing.isVisible();
      },
      { what: "a rate in the table" },
    );
    await page.getByRole("button", { name: "n2", exact: true }).click();
    await page.getByText("weft trace n2 n2:8080").waitFor();
    await page.getByText(/served: /).waitFor();
  });

  test("shows an update, and a killed task, while they happen", async () => {
    await swarm.docker("service", "update", "--detach", "--force", "shop");
    const updating = page.locator(".services .update", { hasText: "updating" });
    await updating.waitFor();
    // Before the end of the update, the killed task could be one that is replaced anyway.
    await updating.waitFor({ state: "hidden", timeout: UPDATED_MS_MAX });
    const [task] = await swarm.running("shop");
    assert.ok(task !== undefined);
    const inspect = ["inspect", "--format", "{{.State.Pid}}", task.containerID];
    const pid = (await task.host.engineOk(inspect)).trim();
    await task.host.execOk(["kill", "-KILL", pid]);
    await page.locator(".task.failed").first().waitFor();
    await swarm.converged("shop");
  });

  test("shows a lost node", async () => {
    await swarm.host(2).crash();
    await page.getByText("1 of 2 nodes ready").waitFor();
    assert.deepEqual(problems, [], "the browser reports no error");
  });
});
