import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { FakeClock } from "../../base/clock.ts";
import { EnteredNft } from "./entered-nft.ts";
import type { Context, Library } from "./libnftables.ts";
import { NftError } from "./nft.ts";

const PATH = "/run/docker/netns/a1";

/** A fake library. It records commands with the thread's namespace, and the open contexts. */
class FakeLibrary {
  where = "the host";
  isBusy = false;
  complaint = "";
  readonly commands: string[] = [];
  readonly contexts = new Set<Context>();
  readonly clock = new FakeClock();

  open(): EnteredNft {
    const library: Library = {
      hasSeparateContexts: true,
      create: () => {
        const context = { of: this.where };
        this.contexts.add(context);
        return context;
      },
      free: (context) => void this.contexts.delete(context),
      bufferOutput: () => 0,
      bufferError: () => 0,
      outputOf: () => '{"nftables": []}',
      errorOf: () => this.complaint,
      setOutputFlags: () => {},
      run: (context, text) => {
        this.commands.push(`${(context as { of: string }).of}, in ${this.where}: ${text}`);
        return this.complaint === "" ? 0 : -1;
      },
      runAsync: () => assert.fail("another thread would be in another namespace"),
    };
    const within = <T>(path: string, work: () => T): T => {
      const before = this.where;
      this.where = path;
      try {
        return work();
      } finally {
        this.where = before;
      }
    };
    return new EnteredNft({ library, within, clock: this.clock, isBusy: () => this.isBusy }, PATH);
  }
}

describe("nftables of another namespace", () => {
  it("gets commands while the thread is in the namespace, through a socket of it", async () => {
    const fake = new FakeLibrary();
    const nft = fake.open();
    await nft.run("add table inet one");
    assert.deepEqual(await nft.list("table inet one"), { nftables: [] });
    assert.deepEqual(fake.commands, [
      `${PATH}, in ${PATH}: add table inet one`,
      `${PATH}, in ${PATH}: list table inet one`,
    ]);
    assert.equal(fake.where, "the host");
  });

  it("throws nft's errors, and lists a missing object as undefined", async () => {
    const fake = new FakeLibrary();
    const nft = fake.open();
    fake.complaint = "Error: No such file or directory";
    assert.equal(await nft.list("table inet one"), undefined);
    await assert.rejects(nft.run("flush table inet one"), NftError);
    assert.equal(fake.where, "the host");
  });

  it("is closed later, while no other thread uses the library", async () => {
    const fake = new FakeLibrary();
    const nft = fake.open();
    await nft.run("add table inet one");
    await nft.close();
    assert.equal(fake.contexts.size, 1, "the kernel would block");
    fake.isBusy = true;
    fake.clock.advance(1_000);
    assert.equal(fake.contexts.size, 1);
    fake.isBusy = false;
    fake.clock.advance(1_000);
    assert.equal(fake.contexts.size, 0);
    await fake.open().close();
  });
});
