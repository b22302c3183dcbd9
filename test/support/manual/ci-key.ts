/** The guide to a key for CI, with the SSH server that it needs. */
import { readFileSync, writeFileSync } from "node:fs";
import { REPOSITORY } from "../../../src/lab/directories.ts";
import type { Host } from "../../../src/lab/host.ts";
import type { Lab } from "../../../src/lab/lab.ts";
import type { Machine } from "../../../src/lab/machine.ts";
import { until } from "../../../src/lab/until.ts";
import type { Guide } from "./guide.ts";

export const SSHD = "/usr/sbin/sshd";
/** Copies the compiled command for the user ci, who may be unable to read the repository. */
const INSTALL = `cd "$1"; mkdir /opt/weft-for-ci
cp -r --parents bin dist/cli package.json node_modules/koffi node_modules/@koromix node_modules/node-linux-*/bin/node /opt/weft-for-ci
chmod -R a+rX /opt/weft-for-ci`;

/** Takes the steps that the page has in its sentences: an image with the new tag, and the copy of the key. */
export async function prepareCIKey(guide: Guide, lab: Lab): Promise<void> {
  await startSSH(lab.host(1), lab.client());
  for (const host of lab.hosts) await host.engineOk(["tag", "nginx", "example/web:1.4"]);
  await guide.run("Make a key");
  guide.write("ci.pub", readFileSync(lab.client().path(`${guide.directory}/ci.pub`), "utf8"));
}

/** Starts sshd with Debian's settings. The client knows the host by its name. */
async function startSSH(host: Host, client: Machine): Promise<void> {
  const key = await host.execOk([
    "sh",
    "-ec",
    "mkdir -p /run/sshd; ssh-keygen -q -t ed25519 -N '' -f /run/host; cat /run/host.pub",
  ]);
  await host.execOk(["sh", "-ec", INSTALL, "sh", REPOSITORY]);
  const path = "SetEnv PATH=/opt/weft-for-ci/bin:/usr/local/bin:/usr/bin:/bin";
  const sshd = await host.spawn([SSHD, "-D", "-e", "-h", "/run/host", "-o", path]);
  writeFileSync(client.path("/run/known"), `${host.ip} ${key}`);
  const stdin = `Host ${host.name}\nHostName ${host.ip}\nUserKnownHostsFile /run/known\nBatchMode yes\nIdentitiesOnly yes\n`;
  await client.execOk(["tee", "/etc/ssh/ssh_config"], { stdin });
  await until(() => sshd.output().includes("listening"), { what: "sshd" });
}
