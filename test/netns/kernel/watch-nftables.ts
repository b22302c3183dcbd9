/** Changes nftables in an empty network namespace step by step, and prints the events of each step as JSON. */

import { execFileSync } from "node:child_process";
import type { NftEvent } from "../../../src/kernel/nft/decode-events.ts";
import { watchNft } from "../../../src/kernel/nft/nft-events.ts";
import { NftSocket } from "../../../src/kernel/nft/nft-socket.ts";
import { until } from "../../../src/lab/until.ts";
import { NFT_FROM_STDIN } from "../../support/nft-input.ts";

/** The events of this many elements with a long name of their set are more than the socket's buffer holds. */
const FLOOD = 100_000;

function nft(...lines: readonly string[]): void {
  const [program, ...args] = NFT_FROM_STDIN;
  execFileSync(program, args, { input: `${lines.join("\n")}\n`, stdio: "pipe" });
}

const socket = new NftSocket();
const events: NftEvent[] = [];
let gaps = 0;
const watcher = watchNft({ onEvent: (event) => events.push(event), onGap: () => gaps++ });

/** Leaves out the last event, which must have the kernel's number of the transaction. */
async function step(...lines: readonly string[]): Promise<readonly NftEvent[]> {
  nft(...lines);
  const generation = socket.generation();
  const isEnd = (event?: NftEvent) =>
    event?.kind === "generation" && event.generation === generation;
  await until(() => isEnd(events.at(-1)), { what: "the transaction's end", intervalMs: 5 });
  return events.splice(0).slice(0, -1);
}

async function overflow(): Promise<readonly NftEvent[]> {
  const name = "long".repeat(60);
  const ports = Array.from({ length: FLOOD }, (_, n) => n).join(",");
  nft(`table ip ${name} { set ${name} { type mark; elements = { ${ports} }; }; }`);
  await until(() => gaps > 0, { what: "the report of lost events", intervalMs: 5 });
  return await step("add table bridge late");
}

const steps = {
  added: await step("add table inet one", "add chain inet one first"),
  rule: await step("add rule inet one first accept"),
  set: await step("add set inet one ports { type inet_service; }", "add counter inet one seen"),
  element: await step("add element inet one ports { 80 }"),
  deletedElement: await step("delete element inet one ports { 80 }"),
  dormant: await step("add table inet one { flags dormant; }"),
  flushed: await step("flush ruleset"),
  afterGap: await overflow(),
};
watcher.close();
console.log(JSON.stringify(steps));
