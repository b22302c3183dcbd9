import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { afterEach, beforeEach, describe, it } from "node:test";
import { PolledSettings } from "./polled-settings.ts";

const OF_TASKS = Array.from({ length: 10 }, (_, at) => `net/ipv4/conf/wv${at}/route_localnet`);
const OF_HOST = "net/netfilter/nf_conntrack_acct";
const REPORTED = "net/ipv4/conf/weft0/rp_filter";
const WANTED = new Map([OF_HOST, REPORTED, ...OF_TASKS].map((path) => [path, "1"]));

describe("polled settings", () => {
  let root: string;
  let settings: PolledSettings;
  const write = (path: string, value: string) => {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), `${value}\n`);
  };
  const polls = (count: number) => Array.from({ length: count }, () => settings.poll(WANTED));

  beforeEach(() => {
    root = mkdtempSync(join(tmpdir(), "weft-settings-"));
    for (const [path, value] of WANTED) write(path, value);
    settings = new PolledSettings(root);
  });
  afterEach(() => {
    settings.close();
    rmSync(root, { recursive: true });
  });

  it("of the host are read in every poll", () => {
    assert.deepEqual(polls(2), [false, false]);
    write(OF_HOST, "0");
    assert.deepEqual(polls(2), [true, true]);
  });

  it("of tasks take turns, and each has one", () => {
    for (const path of OF_TASKS) {
      write(path, "0");
      assert.equal(polls(3).filter(Boolean).length, 1, path);
      write(path, "1");
    }
  });

  it("leave changes that the kernel reports to the audit", () => {
    write(REPORTED, "0");
    assert.deepEqual(polls(3), [false, false, false]);
  });
});
