import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { REPOSITORY } from "./directories.ts";
import { restrictionsOf } from "./unit-restrictions.ts";

const shipped = (unit: string) => readFileSync(join(REPOSITORY, "packaging/systemd", unit), "utf8");

for (const setting of [
  "PrivateTmp=yes",
  "MemoryDenyWriteExecute=yes",
  "User=weft",
  "CapabilityBoundingSet=CAP_NET_ADMIN",
  "RestrictAddressFamilies=~AF_PACKET",
  "RestrictAddressFamilies=AF_UNIX AF_VSOCK",
  "RestrictNamespaces=yes",
  "RestrictNamespaces=net\nRestrictNamespaces=mnt",
  "SystemCallFilter=@system-service\nSystemCallErrorNumber=EPERM",
  "SystemCallFilter=~@clock",
]) {
  test(`a unit with ${setting.replace("\n", " and ")} stops the lab`, () => {
    const message = new RegExp(`cannot apply ${setting.split("\n")[0]};`);
    assert.throws(() => restrictionsOf(`[Unit]\nAfter=a\n[Service]\n${setting}\n`), message);
  });
}

test("the daemon's unit allows what the keeper's does, and only packet sockets besides", () => {
  const daemon = shipped("weft.service");
  const keeper = restrictionsOf(shipped("weft-keeper.service"));
  assert.notDeepEqual(restrictionsOf(daemon), keeper);
  assert.deepEqual(restrictionsOf(daemon.replace(" AF_PACKET", "")), keeper);
});
