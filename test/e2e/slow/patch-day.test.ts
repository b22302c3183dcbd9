/** Follows operate/hosts.md on three managers, with PostgreSQL under writes and a web service under requests. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Host } from "../../../src/lab/host.ts";
import { Lab } from "../../../src/lab/lab.ts";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { BY_SYSTEMD } from "../../soak/cluster.ts";
import { shutDown } from "../../soak/operator/hosts.ts";
import { sshdUnavailable } from "../../support/lab-laptop.ts";
import { unharmed } from "../../support/load.ts";
import { Guide } from "../../support/manual/guide.ts";
import { Swarm, weft } from "../../support/swarm.ts";
import { allRowsKept, writtenDatabase } from "../../support/written-database.ts";

const PAGE = "operate/hosts.md#patch-and-reboot-the-hosts";
const FLOATING = "192.168.99.50";

test("a round of patches loses no row and no request", {
  skip: (await labUnavailable()) ?? sshdUnavailable() ?? false,
}, async () => {
  await using swarm = new Swarm(
    await Lab.create({ hosts: 3, clients: 1, images: ["nginx", "postgres"] }),
  );
  const { hosts, lab } = swarm;
  // A busy machine must cause no election of its own.
  const flags = ["--election-timeout", "10s"];
  await Promise.all(hosts.map((host) => host.startDaemon({ env: BY_SYSTEMD, flags })));
  await swarm.form();
  await swarm.create(
    "web",
    "--replicas=2",
    "--publish=80:80",
    `--label=weft.publish.floating=${FLOATING}`,
    "nginx",
  );
  const rows = await writtenDatabase(swarm, swarm.host(2));
  await swarm.docker("node", "promote", "n2", "n3");
  await new Guide(PAGE, lab).run("Check the cluster");

  for (const host of hosts) {
    const others = hosts.filter((each) => each !== host);
    const guide = new Guide(PAGE, lab, {
      machines: { n1: others[0]?.name ?? "", n2: host.name },
      replace: { n2: host.name },
      skip: /^(apt|systemctl) /,
    });
    const under = (running: readonly Host[], action: () => Promise<void>) => {
      const urls = [FLOATING, ...running.map(({ ip }) => ip)].map((ip) => `http://${ip}/`);
      return unharmed([swarm.client()], urls, action, { pauseMs: 100, keepsConnections: false });
    };
    await under(hosts, () => guide.run("Drain one host"));
    await under(others, async () => {
      await shutDown(host);
      await host.crash();
      await host.restart();
      await guide.run("Patch and reboot it");
    });
    await under(hosts, () => guide.run("Activate it", "Check the cluster"));
    await allRowsKept(rows);
  }
  await new Guide(PAGE, lab).run("Spread the tasks again");
  assert.match(
    (await weft(swarm.manager, "volume", "ls")).stdout,
    /^VOLUME.*\nshop_data +n2 +shop_db\.1\n$/,
  );
});
