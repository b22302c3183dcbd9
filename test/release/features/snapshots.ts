/** `weft snapshot`, whose restic, pause and tar start below the daemon's unit. */
import assert from "node:assert/strict";
import { type Features, SLEEP } from "../installed-cluster.ts";

export const SNAPSHOTS: Features = {
  async "a snapshot restores a setgid directory, which the daemon's unit could not create"({
    n1,
    n2,
  }) {
    await n1.copy("/usr/bin/restic", "/usr/local/bin/restic");
    await n1.sh("chmod 755 /usr/local/bin/restic; echo a-long-password > /run/password");
    const place = "--constraint node.hostname==n2 --mount source=saved,target=/data";
    await n1.sh(`docker service create -q --name saved ${place} ${SLEEP}`);
    await n1.sh("docker exec saved mkdir -m 2770 /data/shared");
    await n1.shows(
      "weft snapshot enable /srv/snapshots --password-file /run/password",
      /saved +n2/,
    );
    const [, id] = /Snapshot (\w+) has/.exec(await n1.sh("weft snapshot now")) ?? assert.fail();
    await n1.sh("docker exec saved rmdir /data/shared");
    await n1.sh(`weft snapshot restore saved ${id} --yes; weft snapshot disable`);
    await n2.shows("docker exec $(docker ps -qf name=saved.1) stat -c %a /data/shared", /2770/);
  },
};
