/** The page of `weft ui` in a real browser, while a cluster changes. */

import assert from "node:assert/strict";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import type { Browser, Page } from "playwright-core";
import { freeAddress } from "../../../src/base/testing/free-address.ts";
import { REPOSITORY } from "../../../src/lab/directories.ts";
import { DOCKER_CLIS } from "../../../src/lab/docker-clis.ts";
import { Lab } from "../../../src/lab/lab.ts";
import { Service } from "../../../src/lab/process.ts";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { until } from "../../../src/lab/until.ts";
import {
  browserUnavailable,
  launchBrowser,
  launchBrowserOn,
  SHOWN_MS_MAX,
} from "../../support/browser.ts";
import { LabLaptop, sshdUnavailable } from "../../support/lab-laptop.ts";
import { allReachable, managerStatuses } from "../../support/manager-status.ts";
import { Swarm } from "../../support/swarm.ts";

const skip = (await labUnavailable()) ?? browserUnavailable() ?? sshdUnavailable() ?? false;
const UPDATED_MS_MAX = 60_000;

describe("the live page", { skip }, () => {
  let swarm: Swarm;
  const servers: Service[] = [];
  let browser: Browser;
  let page: Page;
  const problems: string[] = [];

  /** Starts `weft ui` for a host's daemon, and resolves with the page's address. */
  async function serve({ weftSocket, runDir }: Swarm["manager"]): Promise<string> {
    const { host, port } = await freeAddress();
    const argv = [join(REPOSITORY, "bin/weft"), "ui", "--host", `unix://${weftSocket}`];
    const server = await Service.start([...argv, "--listen", `${host}:${port}`], {
      logFile: join(runDir, "ui.log"),
    });
    servers.push(server);
    await until(() => server.output().includes("\n"), { what: "the page's address" });
    return server.output().trim();
  }

  function row(name: string) {
    return page.locator(".services tr", { has: page.getByText(name, { exact: true }) });
  }

  /** A closed log goes back in the history a moment later. That step would abort a reload, or undo a click on a link. */
  function logClosed(): Promise<void> {
    return page.locator("dialog").waitFor({ state: "detached" });
  }

  before(async () => {
    swarm = new Swarm(await Lab.create({ hosts: 3, images: ["nginx", "busybox"] }));
    await Promise.all(swarm.hosts.map((host) => host.startDaemon()));
    await swarm.form();
    await swarm.create("shop", "-p", "8080:80", "--replicas", "2", "nginx");
    browser = await launchBrowser();
    page = await browser.newPage();
    page.setDefaultTimeout(SHOWN_MS_MAX);
    page.on("pageerror", (error) => problems.push(error.message));
    page.on("console", (message) => problems.push(message.text()));
    await page.goto(await serve(swarm.manager));
  });
  after(async () => {
    await browser?.close();
    await Promise.all(servers.map((server) => server.end()));
    await swarm?.[Symbol.asyncDispose]();
  });

  test("shows nodes and services, and of a chosen one where its port's clients go", async () => {
    await page.getByText("3 of 3 nodes ready, 1 service").waitFor();
    await page.getByText("All is well").waitFor();
    await row("shop")
      .filter({ hasText: /healthy.*2\/2.*%.*iB.*nginx.*8080/ })
      .waitFor();
    await page.keyboard.press("ArrowDown");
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
    await page.locator("aside").getByRole("button", { name: "n2", exact: true }).click();
    await page.getByText("weft trace n2 n2:8080").waitFor();
    await page.getByText(/served: /).waitFor();
  });

  test("shows the tasks' shares of a service that prefers each node's own", async () => {
    await swarm.docker(
      "service",
      "update",
      "-d",
      "--label-add",
      "weft.balance.prefer=node",
      "shop",
    );
    await page.getByText("Each node uses its own tasks while one serves.").waitFor();
    for (const share of ["(100%)", "(0%)"])
      await page.locator(".flow").getByText(share).nth(1).waitFor();
    await swarm.docker("service", "update", "-d", "--label-rm", "weft.balance.prefer", "shop");
  });

  test("shows an update, and a killed task, while they happen", async () => {
    await swarm.docker("service", "update", "--detach", "--force", "shop");
    const updating = row("shop").filter({ hasText: "updating" });
    await updating.waitFor();
    // Before the end of the update, the killed task could be one that is replaced anyway.
    await updating.waitFor({ state: "hidden", timeout: UPDATED_MS_MAX });
    const [task] = await swarm.running("shop");
    assert.ok(task !== undefined);
    const inspect = ["inspect", "--format", "{{.State.Pid}}", task.containerID];
    const pid = (await task.host.engineOk(inspect)).trim();
    await task.host.execOk(["kill", "-KILL", pid]);
    await page.getByLabel("Tasks", { exact: true }).getByText("failed").first().waitFor();
    await swarm.converged("shop");
  });

  test("follows a task's log, and on a worker says why it cannot", async () => {
    await page.getByLabel("Tasks", { exact: true }).getByText("Log").first().click();
    await page.getByText("Following.").waitFor();
    const hash = new URL(page.url()).hash;
    await page.keyboard.press("Escape");
    await logClosed();
    const onWorker = await browser.newPage();
    await onWorker.goto((await serve(swarm.host(2))) + hash);
    await onWorker
      .getByText("workers may not read logs")
      .first()
      .waitFor({ timeout: SHOWN_MS_MAX });
    await onWorker
      .getByText(/constraints are unknown. Workers may not/)
      .waitFor({ timeout: SHOWN_MS_MAX });
    await onWorker.close();
  });

  test("lists a failed job and a wrong port as problems, with the job's log as text", async () => {
    const create = ["service", "create", "--detach", "--no-resolve-image", "--name"];
    const job = ["--mode", "replicated-job", "--restart-condition", "none", "busybox"];
    await swarm.docker(...create, "job", ...job, "sh", "-c", "echo '<b>no table</b>' >&2; exit 3");
    await swarm.docker(...create, "wrong", "-p", "8081:81", "nginx");
    const listed = page.getByLabel("Problems").getByRole("listitem");
    await listed.filter({ hasText: /wrong.*nothing listens on 81/ }).waitFor();
    await listed.locator("samp", { hasText: "<b>no table</b>" }).waitFor();
    await listed.filter({ hasText: /^job/ }).getByText("Log", { exact: true }).click();
    await page.locator(".log .stderr", { hasText: "<b>no table</b>" }).waitFor();
    await page.getByRole("dialog").getByText("Close").click();
    await logClosed();
    await row("job").filter({ hasText: "failing" }).waitFor();
  });

  test("shows a service's setup and the log of all its tasks, and gets no variable", async () => {
    const received: string[] = [];
    page.on("websocket", (socket) =>
      socket.on("framereceived", ({ payload }) => received.push(String(payload))),
    );
    await page.reload();
    await swarm.docker("network", "create", "--driver", "overlay", "backend");
    const options = [
      "--replicas 2 --network name=backend,alias=cache --constraint node.hostname==n2",
      "--mount src=data,dst=/data,volume-label=a=MARKER --label a=MARKER",
      "--env PASSWORD=MARKER --log-driver json-file --log-opt env=PASSWORD",
      "--stop-signal KILL busybox sh -c",
    ];
    await swarm.create("store", ...options.join(" ").split(" "), "echo ready; sleep 100000");
    await row("store").click();
    for (const fact of ["backend, as cache", "volume data → /data", "node.hostname==n2"])
      await page.locator("aside dd", { hasText: fact }).waitFor();
    await page.locator("aside > header").getByText("Log").click();
    for (const slot of [1, 2])
      await page.locator(".log > div", { hasText: `${slot} on n2ready` }).waitFor();
    const setup = await fetch(new URL("setup?service=store", page.url()));
    const data = [...received, await setup.text()].join();
    assert.match(data, /"Name":"store".*"text":"ready".*backend/);
    assert.doesNotMatch(data, /MARKER/);
    await page.getByRole("dialog").getByText("Close").click();
    await logClosed();
  });

  test("shows a service's allowed clients, and its canary", async () => {
    const labels = ["weft.publish.allow=192.168.99.0/24", "weft.update.canary=5%"];
    await swarm.docker(
      "service",
      "update",
      "--detach",
      "--env-add=A=1",
      ...labels.map((label) => `--label-add=${label}`),
      "shop",
    );
    await row("shop").click();
    await page.locator("aside dd", { hasText: "only 192.168.99.0/24" }).waitFor();
    await page.getByRole("rowheader", { name: "canary running" }).waitFor();
    await swarm.docker("service", "rollback", "--detach", "shop");
  });

  test("shows a node's labels, memory, disk and volumes", async () => {
    await swarm.docker("node", "update", "--label-add", "zone=east", "n2");
    const onN2 = ["--constraint", "node.hostname==n2"];
    await swarm.create("archive", ...onN2, "--mount", "src=files,dst=/files", "nginx");
    await page.getByLabel("Nodes").getByRole("link", { name: "n2", exact: true }).click();
    for (const fact of [
      /^Labelsnode.labels.zone=east$/,
      /^Memory\d+ % of .* free/,
      /^Disk\d+ % of .* free/,
      /^filesused by archive/,
    ])
      await page.getByLabel("Node n2").locator("dl div", { hasText: fact }).waitFor();
  });

  test("shows the range in which a service scales", async () => {
    const labels = ["min=2", "max=4", "cpu=0.5"].map((each) => `--label-add=weft.scale.${each}`);
    await swarm.docker("service", "update", "--detach", ...labels, "shop");
    await row("shop").click();
    await page.locator("aside dd", { hasText: "2 to 4 replicas" }).waitFor();
  });

  test("with weft.scale.keep, each client's scaling sets the replicas, and no deploy does", async () => {
    const deploy = { replicas: 2, labels: { "weft.scale.keep": "true", "weft.hold": "true" } };
    const stdin = JSON.stringify({ version: "3.8", services: { app: { image: "nginx", deploy } } });
    const replicas = () =>
      swarm.docker("service", "inspect", "-f", "{{.Spec.Mode.Replicated.Replicas}}", "kept_app");
    const socket = "unix:///run/weft.sock";
    const deployCommand = "stack deploy --resolve-image never -c - kept";
    await swarm.manager.dockerOk(deployCommand.split(" "), { stdin });
    for (const cli of DOCKER_CLIS) {
      for (const [command, expected, options] of [
        ["service scale -d kept_app=3", "3", {}],
        ["service update -d --replicas 4 kept_app", "4", {}],
        [deployCommand, "4", { stdin }],
        ["service rollback -d kept_app", "4", {}],
      ] as const) {
        await swarm.manager.execOk([cli, "-H", socket, ...command.split(" ")], options);
        assert.equal(await replicas(), expected, `${cli} ${command}`);
      }
    }
    const program = `import docker; docker.DockerClient("${socket}", "auto").services.get("kept_app").scale(5)`;
    await swarm.manager.execOk(["/usr/bin/python3", "-c", program]);
    assert.equal(await replicas(), "5");
  });

  test("shows a chosen service's title and whole charts on a phone", async () => {
    await page.setViewportSize({ width: 390, height: 844 });
    await page.locator("aside").getByText("Close").click();
    await row("shop").click();
    // A trial click fails if the element is covered.
    await page.getByRole("heading", { name: "shop", exact: true }).click({ trial: true });
    await page.locator("aside canvas").nth(1).waitFor();
    for (const canvas of await page.locator("aside canvas").all()) {
      const { x = 0, width = 0 } = (await canvas.boundingBox()) ?? {};
      assert.ok(width >= 300 && x + width <= 390, `a chart is ${width} px wide at ${x}`);
    }
  });

  test("the browser has reported no error", () => assert.deepEqual(problems, []));

  test("over ssh://, follows three managers through the loss of their leader, and then of its own", async () => {
    await browser.close();
    await swarm.create(
      "clock",
      "--mode=global",
      "busybox",
      "sh",
      "-c",
      "while date +%s; do sleep 1; done",
    );
    await swarm.docker("node", "promote", "n2", "n3");
    await allReachable(swarm.manager);
    const statuses = await managerStatuses(swarm.manager);
    const leader = swarm.hosts.find(({ name }) => statuses[name] === "Leader") ?? assert.fail();
    const asked = swarm.hosts.findLast((host) => host !== leader) ?? assert.fail();
    const laptop = await LabLaptop.of(swarm.lab);
    await laptop.reach(asked);
    const ui = await laptop.spawn(`exec weft ui --host ssh://root@${asked.name}`);
    servers.push(ui);
    const address = await until(() => /http:\S+(?=\n)/.exec(ui.output())?.[0], {
      what: "the page",
    });
    browser = await launchBrowserOn(laptop.machine);
    page = await browser.newPage();
    page.setDefaultTimeout(2 * SHOWN_MS_MAX);
    await page.goto(address);
    const card = page.locator(".node", { has: page.getByText(leader.name, { exact: true }) });
    await card.getByText("leader", { exact: true }).waitFor();
    await row("clock").click();
    await page.locator("aside > header").getByText("Log").click();
    await page.locator(".log > div", { hasText: leader.name }).first().waitFor();

    await leader.crash();
    await page.getByText("2 of 3 nodes ready").waitFor();
    await page.getByText(`Lines are missing: no answer from ${leader.name}.`).waitFor();
    const now = Date.now() / 1_000;
    const newest = page.locator(".log > div span").last();
    await until(async () => Number(await newest.textContent()) > now, { what: "a new line" });
    await card.and(page.locator(".failing")).waitFor();
    await card.locator(".mark.good").first().waitFor({ state: "detached" });
    await page.locator(".node:not(.failing)").getByText("leader", { exact: true }).waitFor();
    assert.equal(await card.getByText("leader", { exact: true }).count(), 0);

    await asked.crash();
    await page.locator(".top .pill", { hasText: "Outdated" }).waitFor();
    assert.doesNotMatch((await page.locator("dialog footer").textContent()) ?? "", /Following/);
  });
});
