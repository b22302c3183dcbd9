import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { describe, it } from "node:test";
import koffi from "../kernel/system/koffi.ts";
import { FakeClock } from "./clock.ts";
import { releaseMemory, unchangedIn } from "./release-memory.ts";
import { ResidentCode } from "./resident.ts";

const SMAPS = `00400000-00741000 r--p 00000000 fe:00 5309682    /usr/bin/node
Rss:                2000 kB
Anonymous:             0 kB
00741000-0300b000 r-xp 00341000 fe:00 5309682    /usr/bin/node
Anonymous:             0 kB
06acb000-06af6000 r--p 066ca000 fe:00 5309682    /usr/bin/node
Anonymous:           172 kB
06af6000-06b00000 rw-p 066f5000 fe:00 5309682    /usr/bin/node
Anonymous:             0 kB
24fab000-25000000 rw-p 00000000 00:00 0          [heap]
Anonymous:           340 kB
7f03f21d5000-7f03f232b000 r-xp 00026000 fe:00 339380    /usr/lib/x86_64-linux-gnu/libc.so.6
Anonymous:             0 kB
7f03f2400000-7f03f2500000 r-xp 00000000 00:00 0
Anonymous:             0 kB
7f03f23a3000-7f03f23a5000 r-xp 00000000 00:00 0  [vdso]
Anonymous:             0 kB
`;

describe("resident code", () => {
  it("is what a file still has, and not what was changed after loading or generated at run time", () => {
    assert.deepEqual(unchangedIn(SMAPS), [
      { from: 0x400000n, to: 0x741000n },
      { from: 0x741000n, to: 0x300b000n },
      { from: 0x7f03f21d5000n, to: 0x7f03f232b000n },
    ]);
  });

  it("is released when the process becomes idle, and from time to time while it is idle", async () => {
    const clock = new FakeClock();
    const seen = { cpuMs: 0, released: 0 };
    const code = new ResidentCode({
      clock,
      cpuMs: () => seen.cpuMs,
      release: () => {
        seen.released += 1;
      },
    });
    const seconds = (count: number, cpuMs: number) => {
      for (let second = 0; second < count; second++) {
        seen.cpuMs += cpuMs;
        clock.advance(1_000);
      }
      return seen.released;
    };
    code.start();
    assert.equal(seconds(10, 600), 0, "it works");
    assert.equal(seconds(2, 10), 1, "it rests");
    assert.equal(seconds(898, 10), 1, "it still rests");
    assert.equal(seconds(2, 10), 2, "for long");
    assert.equal(seconds(300, 600), 2, "it works again");
    assert.equal(seconds(5, 10), 3, "and rests again");
    assert.equal(seconds(60, 10), 3);
    assert.equal(seconds(3, 600), 3, "it works for a moment");
    assert.equal(seconds(10, 10), 4, "and rests again");
    await code.stop();
    assert.equal(seconds(100, 10), 4);
  });

  it("is a large part of a Node.js process, and returns when it runs", () => {
    const before = process.memoryUsage.rss();
    releaseMemory();
    const after = process.memoryUsage.rss();
    assert.ok(after < before * 0.9, `${before} -> ${after}`);
    const manifest: unknown = JSON.parse(
      readFileSync(new URL("../../package.json", import.meta.url), "utf8"),
    );
    assert.equal(typeof manifest, "object");
  });
});

describe("the C library's heap", () => {
  it("returns free pages that lie between used ones", () => {
    const library = koffi.load(null);
    const malloc = library.func("void *malloc(size_t size)");
    const memset = library.func("void *memset(void *to, int byte, size_t size)");
    const free = library.func("void free(void *block)");
    const anonymousKiB = () =>
      Number(/^RssAnon:\s+(\d+)/m.exec(readFileSync("/proc/self/status", "utf8"))?.[1]);
    const blocks = Array.from({ length: 1_000 }, () => memset(malloc(64_000), 1, 64_000));
    for (const block of blocks.filter((_, index) => index % 2 === 0)) free(block);
    const before = anonymousKiB();
    releaseMemory();
    assert.ok(before - anonymousKiB() > 20_000, `${before} -> ${anonymousKiB()}`);
  });
});
