/**
 * Docker commands that are not about the cluster go to the local Engine through Weft's socket. Streams depend on
 * the CLI, so they are tested with every installed one. Plain HTTP is tested with one.
 */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { DOCKER_CLIS } from "../../src/lab/docker-clis.ts";
import type { Host } from "../../src/lab/host.ts";
import { unixHttp } from "../../src/lab/unix-http.ts";
import { until } from "../../src/lab/until.ts";

/**
 * Debian's CLI contains a BuildKit client. Docker's own CLI needs a plugin for it, and uses the old builder
 * without.
 */
const BUILDS = DOCKER_CLIS.map((cli) => [cli, cli === "/usr/bin/docker" ? "1" : "0"] as const);

/** Runs on a host with a running daemon and no cluster. */
export function dockerCommands(host: () => Host): void {
  const ok = async (...args: string[]) => (await host().dockerOk(args)).trim();
  const weft = (cli: string, ...args: string[]) => [cli, "-H", "unix:///run/weft.sock", ...args];
  const eachCLI = <Value>(type: (cli: string) => Promise<Value>) =>
    Promise.all(DOCKER_CLIS.map(type));

  describe("Docker's own commands", () => {
    test("run passes on the whole input, separate outputs, and the exit status", async () => {
      const args = ["run", "--rm", "-i", "busybox", "sh", "-c", "wc -c; echo err >&2; exit 7"];
      const results = await eachCLI((cli) =>
        host().docker(args, { cli, stdin: "x".repeat(100_000) }),
      );
      const expected = { code: 7, stdout: "100000\n", stderr: "err\n" };
      assert.deepEqual(
        results,
        DOCKER_CLIS.map(() => expected),
      );
    });

    test("an early refusal by the Engine reaches the client", async () => {
      await ok("create", "--name", "taken", "busybox", "true");
      const body = JSON.stringify({ Image: "busybox", Cmd: ["true"] });
      const again = {
        method: "POST",
        path: "/v1.41/containers/create?name=taken",
        headers: { "content-type": "application/json", "content-length": String(body.length) },
        body,
      };
      const answers = await Promise.all(
        Array.from({ length: 50 }, () => unixHttp(host().weftSocket, again)),
      );
      assert.deepEqual([...new Set(answers.map(({ status }) => status))], [409]);
      await ok("rm", "taken");
    });

    test("exec, cp, ps, inspect, kill and rm work with a container, and cp copies exactly", async () => {
      const id = await ok("run", "-d", "--name", "box", "busybox", "sleep", "100000");
      assert.equal(await ok("ps", "-q", "--no-trunc"), id);
      await eachCLI(async (cli) => {
        const stdin = "echo $((6 * 7)); exit 5\n";
        const result = await host().docker(["exec", "-i", "box", "sh"], { cli, stdin });
        assert.deepEqual([result.code, result.stdout], [5, "42\n"]);
        // util-linux' script gives the CLI a terminal.
        const command = weft(cli, "exec", "-it", "box", "tty").join(" ");
        const terminal = await host().exec(["script", "-qec", command, "/dev/null"]);
        assert.match(terminal.stdout, /\/dev\/pts\/\d+/);
      });
      await host().execOk(["dd", "if=/dev/urandom", "of=/tmp/sent", "bs=1M", "count=8"]);
      await ok("cp", "/tmp/sent", "box:/tmp/there");
      await ok("cp", "box:/tmp/there", "/tmp/back");
      await host().execOk(["cmp", "/tmp/sent", "/tmp/back"]);
      assert.equal(await ok("inspect", "--format", "{{.State.Running}}", "box"), "true");
      await ok("kill", "box");
      await ok("rm", "box");
      assert.equal(await ok("ps", "-aq"), "");
    });

    test("events, logs -f and attach follow a container to its end", async () => {
      const follow = (...args: string[]) => eachCLI((cli) => host().spawn(weft(cli, ...args)));
      const filter = ["--filter", "container=talker", "--format", "{{.Action}}"];
      // These clients may connect after the container's first events.
      const events = await follow("events", "--since", "1h", ...filter);
      const script = "while [ ! -e /tmp/end ]; do sleep 0.05; done; echo last";
      await ok("run", "-d", "--name", "talker", "busybox", "sh", "-c", `echo first; ${script}`);
      const logs = await follow("logs", "-f", "talker");
      const attached = await follow("attach", "--no-stdin", "talker");
      await until(() => logs.every((each) => each.output().includes("first")), {
        what: "the first line",
      });
      // Attaching to an ended container would be refused.
      const areAttached = () =>
        events.every((each) => each.output().split("attach").length > attached.length);
      await until(areAttached, { what: "the Engine to have attached them" });
      await ok("exec", "talker", "touch", "/tmp/end");
      for (const each of [...logs, ...attached]) assert.equal(await each.exited, 0);
      for (const each of logs) assert.equal(each.output(), "first\nlast\n");
      for (const each of attached) assert.match(each.output(), /last/);
      await ok("rm", "talker");
      for (const each of events) {
        await until(() => each.output().includes("destroy"), { what: "the container's events" });
        assert.match(each.output(), /^create\nstart\n[^]*^die\n[^]*^destroy\n/m);
        await each.end("SIGTERM");
      }
    });

    test("an image is saved and loaded by HTTP/2", async () => {
      const curl = "curl -fsS --http2-prior-knowledge --unix-socket /run/weft.sock";
      const line = `${curl} http://weft/images/busybox/get | ${curl} --data-binary @- -H Content-Type:application/x-tar http://weft/images/load`;
      assert.match(await host().execOk(["sh", "-c", line]), /Loaded image: busybox/);
    });

    for (const [cli, buildkit] of BUILDS) {
      test(`build by ${cli} makes an image that runs, with DOCKER_BUILDKIT=${buildkit}`, async () => {
        const dir = `/tmp/context-${buildkit}`;
        await host().execOk(["mkdir", "-p", dir]);
        const recipe = 'FROM busybox\nCOPY Dockerfile /recipe\nCMD ["cat", "/recipe"]\n';
        await host().execOk(["tee", `${dir}/Dockerfile`], { stdin: recipe });
        const build = ["build", "-q", "-t", "built", dir];
        await host().dockerOk(build, { cli, env: { DOCKER_BUILDKIT: buildkit } });
        assert.equal(await ok("run", "--rm", "built"), recipe.trim());
        await ok("rmi", "built");
      });
    }
  });
}
