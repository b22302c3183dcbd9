/** `docker swarm join` on the node: gets the certificates by token and address, and stores them. */
import { createPrivateKey } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { type Clock, delay } from "../../base/clock.ts";
import { makePrivateDirectory, removeFile, writeFileAtomic } from "../../base/disk/files.ts";
import {
  InvalidParameterError,
  isTemporary,
  messageOf,
  UnavailableError,
} from "../../base/errors.ts";
import type { NodeAvailability } from "../cluster/objects.ts";
import { RefusedConnectionError } from "../protocol/rpc.ts";
import { type KeyAndRequest, keyAndRequest, newKeyAndRequest } from "./certificate-request.ts";
import { fetchRootCertificate, requestMembership } from "./client.ts";
import { explainJoinFailure } from "./join-failure.ts";
import { parseJoinToken } from "./join-token.ts";
import { KEY_FILE, NodeCertificates } from "./node-certificates.ts";

/** As in Docker. The join then fails with the last manager's error. */
const JOIN_TIMEOUT_MS = 20_000;
/** For one attempt at one manager. Long enough for two lost SYN packets. */
export const JOIN_CALL_MS_MAX = 5_000;
const RETRY_MS = 500;

export interface JoinInit {
  /** Managers, each with its port, tried in order. */
  readonly remoteAddrs: readonly string[];
  readonly token: string;
  readonly availability: NodeAvailability;
  /** The IP address where other nodes reach this one. If empty, the manager uses the connection's address. */
  readonly advertiseAddr: string;
  /** The IP address of its tunnels. If empty or absent, it is the address where other nodes reach it. */
  readonly dataPathAddr?: string;
  /** CIDRs of this host's routes. */
  readonly hostRoutes?: readonly string[];
  readonly dataDir: string;
  readonly clock: Clock;
  readonly signal?: AbortSignal;
}

/** The directory of a node's certificates. */
export function certificatesDirectory(dataDir: string): string {
  return join(dataDir, "certificates");
}

/**
 * Becomes a member. Writes nothing to the disk until a manager has issued the certificate. A request without an answer
 * may have succeeded, so its key is kept for the next attempt.
 */
export async function joinCluster(init: JoinInit): Promise<NodeCertificates> {
  parseJoinToken(init.token);
  if (init.remoteAddrs.length === 0) {
    throw new InvalidParameterError("at least 1 RemoteAddr is required to join");
  }
  const directory = certificatesDirectory(init.dataDir);
  const kept = readJoinKey(directory);
  const asked = kept === undefined ? newKeyAndRequest() : keyAndRequest(kept);
  /** Failures other than refused connections. A manager may have accepted the request before each of them. */
  const unanswered: unknown[] = [];
  try {
    const certificates = await untilAnswered(init, asked, unanswered);
    removeFile(join(directory, JOIN_KEY_FILE));
    return certificates;
  } catch (error) {
    if (unanswered.length > 0) keepJoinKey(directory, asked.key);
    throw error;
  }
}

/** The key of a failed join. */
const JOIN_KEY_FILE = "join.key";

/** Keeps the key for the next join, so that managers see the same member. */
export function keepJoinKey(directory: string, key: string): void {
  makePrivateDirectory(directory);
  writeFileAtomic(join(directory, JOIN_KEY_FILE), key, 0o600);
}

/** The key of a failed join, or of one that ended with its daemon after the managers had issued the certificate. */
function readJoinKey(directory: string): string | undefined {
  for (const file of [JOIN_KEY_FILE, KEY_FILE]) {
    try {
      return createPrivateKey(readFileSync(join(directory, file)))
        .export({ type: "pkcs8", format: "pem" })
        .toString();
    } catch {
      // The file is absent, or incomplete after a crash. Without a key, the node joins as a new member.
    }
  }
  return undefined;
}

/** Asks one manager after the other, until one has answered. Throws errors that a retry cannot fix. */
async function untilAnswered(
  init: JoinInit,
  asked: KeyAndRequest,
  unanswered: unknown[],
): Promise<NodeCertificates> {
  const until = init.clock.monotonic() + JOIN_TIMEOUT_MS;
  let failure = "";
  for (;;) {
    for (const addr of init.remoteAddrs) {
      try {
        return await joinAt(addr, init, asked);
      } catch (error) {
        init.signal?.throwIfAborted();
        if (!isTemporary(error)) throw error;
        failure = explainJoinFailure(messageOf(error), addr);
        if (!(error instanceof RefusedConnectionError)) unanswered.push(error);
        // The host is up and has no manager. Waiting helps only if a manager is restarting.
        else if (unanswered.length === 0 && addr === init.remoteAddrs.at(-1)) throw error;
      }
    }
    if (init.clock.monotonic() + RETRY_MS > until) {
      const cause = unanswered.at(-1);
      throw new UnavailableError(`Timeout was reached before node joined. ${failure}`, { cause });
    }
    await delay(init.clock, "join retry", RETRY_MS, init.signal);
  }
}

async function joinAt(
  addr: string,
  init: JoinInit,
  { key, request }: KeyAndRequest,
): Promise<NodeCertificates> {
  const call = { addr, deadlineMs: JOIN_CALL_MS_MAX, signal: init.signal, token: init.token };
  const rootCertificate = await fetchRootCertificate(call);
  const { availability, advertiseAddr, dataPathAddr = "", hostRoutes = [] } = init;
  const certificate = await requestMembership({
    ...call,
    rootCertificate,
    request,
    availability,
    advertiseAddr,
    dataPathAddr,
    hostRoutes,
  });
  return await NodeCertificates.create(certificatesDirectory(init.dataDir), {
    key,
    certificate,
    rootCertificate,
  });
}
