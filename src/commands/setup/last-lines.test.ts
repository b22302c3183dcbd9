import assert from "node:assert/strict";
import { test } from "node:test";
import { lastLines, type UserMachine } from "./last-lines.ts";

function linesFor(destination: string, machine: Partial<UserMachine> = {}, userOutsideGroup = "") {
  return lastLines(
    { destination, nodeID: "", isSocketSwitched: false, userOutsideGroup },
    { overrides: [], contextAddress: () => undefined, ...machine },
  );
}

test("each cluster gets a context with a name that Docker accepts", () => {
  for (const [destination, name, url] of [
    ["root@n1", "weft-n1", "root@n1"],
    ["a", "weft-a", "a"],
    ["me@corp@203.0.113.1", "weft-203.0.113.1", "me@corp@203.0.113.1"],
    ["ssh://root@n1:2222", "weft-n1-2222", "root@n1:2222"],
    ["root@2001:db8::1", "weft-2001-db8-1", "root@[2001:db8::1]"],
  ] as const) {
    const line = `docker context create ${name} --docker 'host=ssh://${url}' && docker context use ${name}`;
    assert.ok(linesFor(destination).includes(`\n  ${line}\n`), destination);
  }
});

test("a second run selects its context, and corrects another login in it", () => {
  const contextAddress = () => "ssh://root@n1";
  assert.match(linesFor("root@n1", { contextAddress }), /:\n +docker context use weft-n1\n/);
  assert.match(linesFor("ada@n1", { contextAddress }), /update weft-n1 .*ada@n1' && .* use /);
});

test("the lines remove what would keep the context from working", () => {
  const machine = { overrides: ["DOCKER_HOST", "WEFT_HOST"], missingCLI: "install it" };
  assert.match(
    linesFor("alias", machine, "ada"),
    /install it[^]*ssh -n alias sudo usermod -aG docker ada\n +ssh -O stop alias .*\n +unset DOCKER_HOST WEFT_HOST\n[^]*ssh-add/,
  );
  assert.doesNotMatch(linesFor("root@n1"), /usermod|unset|nstall/);
});
