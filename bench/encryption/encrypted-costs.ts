/** A program for a guest whose clock counts instructions (test/kernel/run.sh). It measures each system in turn. */
import assert from "node:assert/strict";
import { runOk } from "../../src/lab/process.ts";
import { captured, TEXT } from "../../test/kernel/members.ts";
import { stopDaemons } from "../emulator/daemons.ts";
import { sendResult } from "../emulator/guest-program.ts";
import { costOf, ROUNDS, sendRequests, untilAnswered } from "../emulator/requests.ts";
import { ciphersDuring } from "./ciphers.ts";
import { type Site, siteOf } from "./sites.ts";
import { ENTRANCES, KINDS, SYSTEMS, type System, type SystemCosts } from "./system-costs.ts";

/** The Engine cannot load modules from a host of the lab, and the guest has no udev that loads the processor's AES. */
const MODULES = [
  ...["br_netfilter", "vxlan", "nf_conntrack", "veth", "wireguard"],
  ...["ip_vs", "ip_vs_rr", "xt_ipvs", "aesni_intel", "esp4", "xfrm_user"],
  ...["xt_policy", "xt_u32", "xt_bpf", "xt_mark"],
];

await runOk(["modprobe", "--all", ...MODULES]);
// The namespaces of Docker's mesh take this setting from the first one, where an Engine sets it on a real host.
await runOk(["sysctl", "-qw", "net.ipv4.ip_forward=1"]);
for (const system of SYSTEMS) sendResult(await costsOf(system));
process.exit();

async function costsOf(system: System): Promise<SystemCosts> {
  const site = await siteOf(system);
  const isEncrypted = system !== "unencrypted";
  await checkEncryption(site, isEncrypted);
  stopDaemons();
  const rows = ENTRANCES.flatMap((entrance) =>
    KINDS.map((kind) => ({ entrance, kind, rounds: [] as number[] })),
  );
  for (let round = 0; round < ROUNDS; round++) {
    for (const { entrance, kind, rounds } of rows)
      rounds.push(await costOf(site.ways[entrance], kind));
  }
  const stream = () => sendRequests(site.ways.port, "large");
  return { system, rows, ciphers: isEncrypted ? await ciphersDuring(stream) : [] };
}

/** A system that sent clear text would look fast. The unencrypted one shows that the capture can read it. */
async function checkEncryption({ server, ways }: Site, isEncrypted: boolean): Promise<void> {
  for (const entrance of ENTRANCES) {
    const { frames, readable } = await captured(server, () => untilAnswered(ways[entrance], TEXT));
    const found = `${entrance}: ${readable} of ${frames} frames are readable`;
    assert.ok(frames > 0 && (readable === 0) === isEncrypted, found);
  }
}
