/** The test of the tunnel between two hosts. It suffers the network's faults, and a firewall that closes the tunnel's port. */
import { delay } from "../../../../src/base/clock.ts";
import type { TunnelProbe } from "../../../../src/node/floating/obstacle-watch.ts";
import type { Host } from "../world/host.ts";
import { currentProcess } from "../world/process.ts";

/** As those of the real test. */
const PACKETS = 3;
const TAKES_MS = { answered: 100, silent: 2_200 };

/** Hosts whose firewall drops the tunnel's packets. Only the test notices that. */
export const closedTunnels = new WeakSet<Host>();

export const tunnelProbe: TunnelProbe = async ({ underlayAddress }, signal) => {
  const { host, clock, world } = currentProcess();
  const peer = world.network.hostAt(underlayAddress, host);
  const passes = (from: Host, to: Host) =>
    !closedTunnels.has(to) && world.network.transit(from, to) !== undefined;
  const returns = () => peer !== undefined && passes(host, peer) && passes(peer, host);
  const isAnswered = Array.from({ length: PACKETS }).some(returns);
  const takesMs = isAnswered ? TAKES_MS.answered : TAKES_MS.silent;
  await delay(clock, "tunnel probe", takesMs, signal).catch(() => {});
  return isAnswered;
};
