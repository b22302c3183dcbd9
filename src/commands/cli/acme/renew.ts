/** `weft acme renew`. The leader continues if the command ends early. */
import { setTimeout as pause } from "node:timers/promises";
import type { AcmeAnswer, AcmeRenewAnswer } from "../../../daemon/api/weft/http/acme-answer.ts";
import { askDaemon, askPatiently } from "../ask-daemon.ts";

const POLL_MS = 1_000;
/** The command ends if no name is done for so long. */
const POLLS_MAX = 900;

export interface RenewOptions {
  readonly host: Parameters<typeof askDaemon>[0];
  readonly all: boolean;
  readonly revoke: boolean;
}

/** Prints each name's result when it has one. Resolves with the exit status. */
export async function renew(
  { host, all, revoke }: RenewOptions,
  names: readonly string[],
): Promise<number> {
  const json = { Hosts: names, All: all, Revoke: revoke };
  const { Hosts } = (await askDaemon(host, "/weft/acme/renew", "POST", {
    json,
  })) as AcmeRenewAnswer;
  if (Hosts.length === 0) process.stdout.write("No name has a certificate from an issuer.\n");
  const done = `has a new certificate and key${revoke ? ", and the old certificate is revoked" : ""}`;
  const waiting = new Set(Hosts);
  let renewed = 0;
  for (let polls = 0; waiting.size > 0 && polls < POLLS_MAX; polls++) {
    await pause(POLL_MS);
    const { Certificates } = (await askPatiently(host, "/weft/acme")) as AcmeAnswer;
    for (const name of waiting) {
      const {
        Renewal,
        NextOrderAt,
        Problem = "its labels have changed",
        Fix = "",
      } = Certificates.find(({ Host }) => Host === name) ?? {};
      if (Renewal === "running") continue;
      waiting.delete(name);
      polls = 0;
      if (Renewal === undefined && NextOrderAt !== undefined) {
        renewed += 1;
        process.stdout.write(`${name} ${done}.\n`);
      } else process.stderr.write(`${name}: ${Problem}\n  ${Fix}\n`);
    }
  }
  for (const name of waiting)
    process.stderr.write(`${name}: the order continues. 'weft acme status' shows the result.\n`);
  return renewed === Hosts.length ? 0 : 1;
}
