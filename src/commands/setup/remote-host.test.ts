import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtempDisposableSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { remoteHost } from "./remote-host.ts";
import { Ssh } from "./ssh.ts";

/** The Engine's settings after the step, on a host that these commands have prepared. A directory stands for its /etc. */
async function settingsAfter(preparation: string): Promise<string> {
  using etc = mkdtempDisposableSync(join(tmpdir(), "weft-etc-"));
  const script = async (lines: string) =>
    execFileSync("sh", ["-ec", lines.replaceAll("/etc/", "./")], {
      cwd: etc.path,
      encoding: "utf8",
    });
  await script(preparation);
  await remoteHost(Object.assign(new Ssh("n1", ""), { script })).rotateLogs();
  return await script("[ ! -e /etc/docker/daemon.json ] || cat /etc/docker/daemon.json");
}

test("a new Engine rotates its logs", async () => {
  assert.deepEqual(JSON.parse(await settingsAfter("")), {
    "log-driver": "json-file",
    "log-opts": { "max-size": "10m", "max-file": "3" },
  });
});

test("a host's own settings for the Engine stay as they are, in its file or in its flags", async () => {
  assert.equal(await settingsAfter("mkdir /etc/docker; echo {} >/etc/docker/daemon.json"), "{}\n");
  const unit = "/etc/systemd/system/docker.service.d";
  const flags = `mkdir -p ${unit}; echo ExecStart=dockerd --log-driver=journald >${unit}/log.conf`;
  assert.equal(await settingsAfter(flags), "");
});
