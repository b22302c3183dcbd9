/** A user without root on the lab's client, with a `weft` that has no native library, as on macOS. */
import { REPOSITORY } from "../../src/lab/directories.ts";
import type { Machine } from "../../src/lab/machine.ts";

/** Each machine of the lab has its own /opt. */
const HOME = "/opt/laptop";
/** The layout of packaging/container/write-runner.sh. */
const INSTALL = `cd "$1"
install -D packaging/container/laptop-weft.sh ${HOME}/bin/weft
cp -r --parents dist/cli dist/ui package.json ${HOME}
cp node_modules/node-linux-*/bin/node "$2" ${HOME}
chown -R nobody ${HOME}
sed -i "s|$2|${HOME}/\${2##*/}|" /etc/ssh/ssh_config`;

/** The user takes over this key of the client's ssh_config. */
export async function createLaptopUser(client: Machine, key: string): Promise<void> {
  await client.execOk(["sh", "-ec", INSTALL, "sh", REPOSITORY, key]);
}

/** The arguments that run these commands as that user. */
export function onLaptop(commands: string): readonly string[] {
  return [
    ...["setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups"],
    ...["env", "-i", "-C", HOME, `HOME=${HOME}`, `PATH=${HOME}/bin:/usr/local/bin:/usr/bin:/bin`],
    ...["sh", "-ec", commands],
  ];
}
