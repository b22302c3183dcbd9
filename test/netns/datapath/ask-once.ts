/** A request whose client repeats its SYN or INIT only when the test allows it. */
import { until } from "../../../src/lab/until.ts";
import type { Ask } from "./agent.ts";
import { inNamespace, type Place } from "./lab.ts";

/** Drops each client port's SYNs and INITs after the first one. The type of an SCTP chunk is at bit 96. */
const asksOnce = (port: number) => `table inet once {
  set asked { typeof meta l4proto . th sport; }
  chain output {
    type filter hook output priority -400;
    meta l4proto tcp tcp dport ${port} tcp flags & (syn | ack) == syn meta l4proto . th sport @asked drop
    meta l4proto sctp th dport ${port} @th,96,8 1 meta l4proto . th sport @asked drop
    meta l4proto { tcp, udp, sctp } th dport ${port} add @asked { meta l4proto . th sport }
  }
}`;
const LIST_ASKED = ["nft", "list", "set", "inet", "once", "asked"];

/** Resolves when the request is sent. It is not repeated before the disposal. The answer follows later. */
export async function askOnce(place: Place, ask: Ask) {
  const { namespace } = place;
  await inNamespace(namespace, ["nft", asksOnce(ask.port)]);
  const answer = place.ask(ask);
  const isOut = async () => /elements/.test(await inNamespace(namespace, LIST_ASKED));
  await until(isOut, { what: "the question" });
  return {
    answer,
    async [Symbol.asyncDispose]() {
      await inNamespace(namespace, ["nft", "delete", "table", "inet", "once"]);
    },
  };
}
