/** A planned move of a floating address between lab hosts. */
import assert from "node:assert/strict";
import type { FloatingAnswer } from "../../src/daemon/api/weft/mesh/floating-answer.ts";
import type { GossipAnswer } from "../../src/daemon/api/weft/mesh/gossip.ts";
import type { Host } from "../../src/lab/host.ts";
import { until } from "../../src/lab/until.ts";
import { get } from "./get.ts";
import { weft } from "./swarm.ts";

/**
 * Runs `weft floating move` on the last of the living hosts. Each node answers from its own gossip, which may be behind
 * after a restart. So the move waits until all of them know each other and the holder.
 */
export async function moveFloating(
  living: readonly Host[],
  address: string,
  to: Host,
): Promise<void> {
  const agree = async () => {
    const holders = await Promise.all(living.map((host) => holderAt(host, address, living)));
    assert.equal(new Set(holders).size, 1, holders.join());
    return true;
  };
  await until(agree, { what: `all nodes to agree on ${address}`, intervalMs: 200 });
  const asked = living.at(-1) ?? assert.fail();
  const { code, stderr } = await weft(asked, "floating", "move", address, to.name);
  assert.equal(code, 0, stderr);
}

/** The holder's name as the host knows it. Throws unless all living hosts are alive to it, and can hold the address. */
async function holderAt(host: Host, address: string, living: readonly Host[]): Promise<string> {
  const { Members } = (await get(host.weftSocket, "/weft/gossip")) as GossipAnswer;
  const { Addresses } = (await get(host.weftSocket, "/weft/floating")) as FloatingAnswer;
  const { Holder, Standby = [] } = Addresses.find(({ Address }) => Address === address) ?? {};
  assert.ok(Holder, `${host.name} knows no holder`);
  const alive = Members.filter(({ State }) => State === "alive");
  for (const { name } of living) {
    const isReady: boolean = [alive, [Holder, ...Standby]].every((nodes) =>
      nodes.some((node) => node.Hostname === name && !("Unserved" in node)),
    );
    assert.ok(isReady, `${name} does not stand by, as ${host.name} sees it`);
  }
  return Holder.Hostname;
}
