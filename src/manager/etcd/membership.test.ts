import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { systemClock } from "../../base/clock.ts";
import { until } from "../../lab/until.ts";
import { EtcdMember } from "./etcd-member.ts";
import { Membership } from "./membership.ts";
import { growCluster } from "./testing/test-manager.ts";
import { memberInit, missingEtcd, withDirectory } from "./testing/with-etcd.ts";

const LEARNER = '"isLearner":true';

test(
  "a promoted member that the database lists as a learner is repaired",
  { skip: missingEtcd() },
  () =>
    withDirectory(async (directory) => {
      const managers = await growCluster(directory, ["a", "b"]);
      const init = memberInit(directory, "a");
      const path = join(init.dataDir, "member", "snap", "db");
      const again = new EtcdMember(init);
      const hasLearner = async () => {
        // Free pages have earlier records.
        await again.client.defragment();
        return readFileSync(path, "latin1").includes(LEARNER);
      };
      try {
        const [a = assert.fail()] = managers;
        await until(
          async () => (await a.member.client.members()).every(({ name }) => name !== ""),
          {
            what: "the names of both members",
          },
        );
        await a.leadership?.stop();
        await a.store?.close();
        await a.member.client.defragment();
        await a.member.stop();
        // The record as etcd 3.5.16 leaves it, with the same length.
        const record = '"name":"b","clientURLs":["unix://client:1"]';
        const data = readFileSync(path, "latin1").replaceAll(record, LEARNER.padEnd(record.length));
        writeFileSync(path, data, "latin1");
        again.start({ kind: "new" });
        await again.ready();
        assert.equal(await hasLearner(), true);
        const membership = new Membership({ client: again.client, clock: systemClock });
        await until(() => membership.storeVotes().then(() => true), { what: "the repair" });
        assert.equal(await hasLearner(), false);
      } finally {
        await Promise.all([again.stop(), ...managers.map((manager) => manager.stop())]);
      }
    }),
);
