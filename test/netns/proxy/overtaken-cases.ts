/** Requests that are in the middle of HAProxy's rules when a change arrives. */
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { until } from "../../../src/lab/until.ts";
import { ask } from "./clients.ts";
import { ProxyHost, route } from "./proxy-host.ts";

/** `block` occupies its thread, like a busy host. `pause` lets the thread continue, like a password check. */
const DELAYS = `
local function reach()
  marks:write("x")
  marks:flush()
end
core.register_fetches("block", function()
  reach()
  local finish = os.clock() + 0.3
  while os.clock() < finish do end
  return 1
end)
core.register_action("pause", { "http-req" }, function(txn)
  reach()
  while txn.f:nbsrv(txn.sf:be_name()) > 0 do core.msleep(10) end
  reach()
end)
`;
const BLOCK = "set-var(txn.blocked) lua.block";

/** A host whose HAProxy has one more action, after the rule with this text. Requests and commands have a thread each. */
function delayingHost(root: string | undefined, after: string, action: string) {
  const host = ProxyHost.create(root);
  const [script, marks] = [join(host.temporary, "delays.lua"), join(host.temporary, "marks")];
  writeFileSync(script, `local marks = io.open("${marks}", "a")${DELAYS}`);
  const edits = [
    `/noreuseport/a nbthread 2\\nlua-load-per-thread ${script}`,
    "s/^  stats socket .*/& thread 1/",
    "s/^  bind .*/& thread 2/",
    `/${after}/a http-request ${action}`,
  ].map((edit) => `-e '${edit}'`);
  const start = readFileSync(join(host.programs, "haproxy"), "utf8");
  host.install(`[ "$1" = -v ] || sed -i ${edits.join(" ")} ${host.directory}/*.cfg\n${start}`);
  const reached = (count: number) =>
    until(() => readFileSync(marks).length === count, { what: `mark ${count} of the delay` });
  return Object.assign(host, { reached });
}

export function overtakenCases(root?: string): void {
  it("keeps the last task for a request whose thread is late", async () => {
    await using host = delayingHost(root, "lua.await-task", BLOCK);
    const old = await host.task("old");
    await host.apply([route("shop", [old])]);
    const answer = ask("http://shop.test/");
    await host.reached(1);
    const servers = [old.server({ state: "draining" })];
    await host.apply([route("shop", [], { servers, awaited: true })]);
    assert.equal(await answer, "old");
  });

  it("admits an allowed client whose thread is late, while the limit is removed", async () => {
    await using host = delayingHost(root, "set-var(txn.flags)", BLOCK);
    const task = await host.task("task");
    await host.apply([route("shop", [task], { allow: ["127.0.0.0/8"] })]);
    const answer = ask("http://shop.test/");
    await host.reached(1);
    await host.apply([route("shop", [task])]);
    assert.equal(await answer, "task");
  });

  it("lets a request wait if the last task leaves during its password check", async () => {
    await using host = delayingHost(root, "lua.check-password", "lua.pause");
    await host.apply([route("shop", [await host.task("old")])]);
    const answer = ask("http://shop.test/");
    await host.reached(1);
    await host.apply([route("shop", [], { awaited: true })]);
    await host.reached(2);
    await host.apply([route("shop", [await host.task("next")])]);
    assert.equal(await answer, "next");
  });
}
