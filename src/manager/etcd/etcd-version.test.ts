import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { until } from "../../lab/until.ts";
import { EtcdMember } from "./etcd-member.ts";
import { checkEtcd } from "./etcd-version.ts";
import { memberInit, missingEtcd, withDirectory } from "./testing/with-etcd.ts";

function programOf(directory: string, version: string): string {
  const path = join(directory, version);
  writeFileSync(path, `#!/bin/sh\necho 'etcd Version: ${version}'\n`, { mode: 0o755 });
  return path;
}

test("a new member needs etcd 3.5.16 or a later 3.5", () =>
  withDirectory(async (directory) => {
    for (const version of ["3.5.16", "3.5.100"]) {
      assert.equal(await checkEtcd(programOf(directory, version), directory), undefined);
    }
    for (const version of ["3.4.23", "3.5.9", "3.6.20", "4.5.20"]) {
      await assert.rejects(checkEtcd(programOf(directory, version), directory), {
        message: new RegExp(
          `is etcd ${version}, and several managers need 3.5.16 or a later 3.5: name`,
        ),
      });
    }
    await assert.rejects(checkEtcd(process.execPath), /is no etcd, because --version prints "v\d/);
  }));

test(
  "a manager with data keeps a program of that series, with a warning",
  { skip: missingEtcd() },
  () =>
    withDirectory(async (directory) => {
      const init = memberInit(directory, "n1");
      const member = new EtcdMember(init);
      const old = programOf(directory, "3.5.9");
      try {
        member.start({ kind: "new" });
        const warning = await until(() => checkEtcd(old, init.dataDir), { what: "etcd's data" });
        assert.match(warning, /is etcd 3\.5\.9, and several managers need/);
        assert.equal(await checkEtcd(init.program, init.dataDir), undefined);
        await assert.rejects(
          checkEtcd(programOf(directory, "3.6.4"), init.dataDir),
          /is etcd 3\.6\.4/,
        );
      } finally {
        await member.stop();
      }
    }),
);
