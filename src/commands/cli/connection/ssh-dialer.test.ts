/** The pauses between logins. test/e2e/slow/laptop.test.ts has a real sshd. */
import assert from "node:assert/strict";
import { Duplex } from "node:stream";
import { test } from "node:test";
import type { Clock } from "../../../base/clock.ts";
import { SshDialer } from "./ssh-dialer.ts";
import { sshTargetOf } from "./ssh-target.ts";

function answering(): Duplex {
  return new Duplex({
    read() {},
    write(_chunk, _encoding, done) {
      this.push("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}");
      done();
    },
  });
}

/** Asks twice a second for two minutes. Resolves with the seconds of the logins. A login ends at once, or fails with this text. */
async function loginsWith(printed: string | undefined): Promise<readonly number[]> {
  let now = 0;
  const logins: number[] = [];
  const clock: Clock = {
    now: () => now,
    monotonic: () => now,
    timer(_name, delayMs, callback) {
      now += delayMs;
      setImmediate(callback);
      return { cancel() {} };
    },
  };
  const login = {
    isOpen: async () => false,
    open: async () => (logins.push(now / 1000), printed),
    forward: answering,
    session: answering,
  };
  const dialer = new SshDialer({ name: "n1", target: sshTargetOf("ssh://n1"), login, clock });
  const { signal } = new AbortController();
  for (; now < 120_000; now += 1000) {
    const results = await Promise.allSettled([dialer.dial(signal), dialer.dial(signal)]);
    for (const { status } of results) assert.equal(status, printed ? "rejected" : "fulfilled");
  }
  return logins;
}

test("a failed login is repeated after 30 s", async () => {
  assert.deepEqual(await loginsWith("port 22: Connection refused"), [0, 30, 60, 90]);
});

test("a refused key is not offered again", async () => {
  assert.deepEqual(await loginsWith("root@n1: Permission denied (publickey)."), [0]);
});

test("logins that end at once stay below six in 30 s", async () => {
  assert.deepEqual((await loginsWith(undefined)).slice(0, 4), [0, 10, 20, 30]);
});

test("an address gives ssh no option, and the host's shell no command", () => {
  assert.deepEqual(sshTargetOf("ssh://me%40corp@[::1]:2222/var/run/docker.sock"), {
    host: "::1",
    user: "me@corp",
    port: "2222",
    socketPath: "/run/weft.sock",
  });
  assert.equal(sshTargetOf("ssh://n1/run/other.sock").socketPath, "/run/other.sock");
  for (const address of [
    "",
    "-oX=y",
    "-l@n1",
    "n1;id",
    "n1/$(id)",
    "root:secret@n1",
    "n1:x",
    "n1\n",
  ])
    assert.throws(() => sshTargetOf(`ssh://${address}`), /as ssh:\/\/root@n1/, address);
});
