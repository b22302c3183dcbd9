/** The page on maintenance, with the checks that its examples do not show. */
import assert from "node:assert/strict";
import type { Host } from "../../../src/lab/host.ts";
import { type Swarm, weft } from "../swarm.ts";
import { Guide, type GuideOptions } from "./guide.ts";

const PAGE = "operate/maintenance.md";

/** Needs the first app in `options.directory`, and leaves it running with its rows. */
export async function followMaintenance(swarm: Swarm, options: GuideOptions): Promise<void> {
  const guide = new Guide(PAGE, swarm.lab, options);
  const users = (service: string) =>
    swarm.docker("exec", service, "psql", "-U", "postgres", "-Atc", "SELECT name FROM users");
  await guide.run("Show a maintenance page", "Stop a stack, and start it again");
  await guide.run("Change a database's password", "Make a copy for staging");
  assert.equal(await users("staging_db"), "Ada");
  await guide.finish();
  assert.equal(await users("shop_db"), "Ada");
  for (const host of swarm.hosts)
    assert.doesNotMatch(await host.engineOk(["volume", "ls"]), /staging/);
  const { stdout } = await weft(swarm.manager, "volume", "ls");
  const [, node = ""] = /^shop_data +(\w+)/m.exec(stdout) ?? [];
  assert.match(
    (await weft(swarm.manager, "volume", "rm", "-y", "shop_data", node)).stderr,
    /a task of shop_db uses it/,
  );
}

/** Needs the README's stack in `options.directory`, and removes it. */
export async function maintainComposeProject(swarm: Swarm, options: GuideOptions): Promise<void> {
  const run = async (...words: readonly string[]) => {
    const { code, stdout, stderr } = await weft(swarm.manager, ...words);
    assert.equal(code, 0, stdout + stderr);
    return stdout;
  };
  const statusAt = ({ ip }: Host) =>
    swarm
      .client()
      .execOk([
        "curl",
        "-ksLo/dev/null",
        "-w%{http_code}",
        "--connect-to",
        `::${ip}:`,
        "http://hello.example.com/",
      ]);
  const assertStatus = async (status: string) =>
    assert.deepEqual(
      await Promise.all(swarm.hosts.map(statusAt)),
      swarm.hosts.map(() => status),
    );
  assert.match(
    await run("maintenance", "hello", "on"),
    /stay open:\n +hello_web +\S+:8079\/tcp\n$/,
  );
  await assertStatus("503");
  const replace = { " -f shop.yaml": "", shop: "hello" };
  await new Guide(`${PAGE}#stop-a-stack-and-start-it-again`, swarm.lab, {
    ...options,
    replace,
  }).finish();
  await assertStatus("503");
  assert.match(await run("why", "hello"), /hello is in maintenance/);
  await run("maintenance", "hello", "off");
  await assertStatus("200");
  await run("rm", "hello");
  for (const host of swarm.hosts) assert.doesNotMatch(await host.engineOk(["ps"]), /hello_web/);
}
