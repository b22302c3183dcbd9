import assert from "node:assert/strict";
import { test } from "node:test";
import { type Owned, OwnState } from "../test/support/own-state.ts";

/** A state whose hook the test runs itself. */
function ownState() {
  const steps: (string | Owned)[] = [];
  const hooks: (() => Promise<void>)[] = [];
  const own = new OwnState(
    (hook) => hooks.push(hook),
    async (owned) => void steps.push(owned),
  );
  const [end = assert.fail("no hook")] = hooks;
  return { own, steps, end };
}

test("no two tests get the same name, port or address, also when they run side by side", async () => {
  const [one, other] = [ownState(), ownState()];
  const takenBy = ({ own }: typeof one) => {
    const [port, clientPort] = [own.port(2), own.clientPort(2)];
    const numbers = [own.clientNumber(), own.floatingNumber()];
    return [own.name("web"), port, port + 1, clientPort, clientPort + 1, ...numbers];
  };
  const taken = [...takenBy(one), ...takenBy(other)];
  await one.end();
  taken.push(...takenBy(one));
  assert.deepEqual([...new Set(taken)], taken);
});

test("the hook undoes a test's changes in reverse order, and then removes only that test's objects", async () => {
  const { own, steps, end } = ownState();
  const [name, port] = [own.name("db"), own.port(2)];
  for (const step of ["first", "second"]) own.defer(async () => steps.push(step));
  await end();
  await end();
  assert.deepEqual(steps, [
    "second",
    "first",
    { names: [name], ports: [port, port + 1] },
    { names: [], ports: [] },
  ]);
});

test("a failed step fails the hook, and the other steps still run", async () => {
  const { own, steps, end } = ownState();
  own.defer(async () => steps.push("first"));
  own.defer(() => Promise.reject(new Error("no such route")));
  await assert.rejects(end(), /no such route/);
  assert.deepEqual(steps, ["first", { names: [], ports: [] }]);
});
