/**
 * Sends a guarded transaction to etcd, and finds out its result. etcd drops the answer after its own time limit, and may
 * still apply the transaction. So with slow disks only the watch shows the result.
 */
import { type Clock, delay, within } from "../../base/clock.ts";
import { messageOf, UnavailableError } from "../../base/errors.ts";
import type { EtcdClient } from "./etcd-client.ts";
import type { MajorityWait } from "./majority-wait.ts";
import { explained } from "./quota.ts";

/**
 * The limit of one attempt. etcd's own limit is shorter: 5 s and two election timeouts. An earlier repetition would only
 * give slow disks more to write.
 */
const ATTEMPT_MS = 30_000;
const RETRY_MS = 20;
const POLL_MS = 10;

export interface Sending {
  readonly client: EtcdClient;
  readonly clock: Clock;
  readonly wait: MajorityWait;
  /** It may be repeated, so its comparisons must let it succeed only once, or a second success must change nothing. */
  readonly request: Parameters<EtcdClient["txn"]>[0];
  /** Whether the watch has delivered the transaction, or a change that makes its comparisons fail. */
  readonly isDecided: () => boolean;
}

/**
 * Resolves with etcd's revision if etcd reports a success, and with undefined once `isDecided` is true. A refusal is no
 * result, because an earlier attempt may have succeeded. After NoMajorityError the result is unknown.
 */
export async function sendTransaction(sending: Sending): Promise<bigint | undefined> {
  const { clock, wait, isDecided } = sending;
  const ended = new AbortController();
  const answer = answerOf(sending, ended.signal);
  let isRefused = false;
  try {
    for (;;) {
      if (isRefused) await delay(clock, "etcd commit", POLL_MS);
      else if (await within(clock, POLL_MS, answer)) {
        const { succeeded, header } = await answer;
        if (succeeded) return header?.revision ?? 0n;
        isRefused = true;
      }
      if (isDecided()) return undefined;
      wait.check();
    }
  } finally {
    ended.abort();
  }
}

async function answerOf({ client, clock, request }: Sending, signal: AbortSignal) {
  for (;;) {
    try {
      return await client.txn(request, ATTEMPT_MS, signal);
    } catch (error) {
      if (!isUnanswered(error)) throw explained(error);
      await delay(clock, "etcd commit", RETRY_MS, signal);
    }
  }
}

/** Whether the result of a transaction is unknown, or etcd dropped it because its leader was about to change. */
function isUnanswered(error: unknown): boolean {
  return error instanceof UnavailableError || messageOf(error).includes("raft proposal dropped");
}
