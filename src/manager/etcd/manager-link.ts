/** Connections between managers, over the one port that managers have: etcd's traffic, and requests to another manager. */
import type { Agent, IncomingMessage } from "node:http";
import { Duplex } from "node:stream";
import { connect, createSecureContext, type SecureContext, type TLSSocket } from "node:tls";
import { messageOf, UnavailableError } from "../../base/errors.ts";
import { hostOf } from "../../base/net/host-port.ts";
import { request as httpRequest } from "../../base/net/node-http.ts";
import { identityOfSubject, MANAGER_SERVER_NAME } from "../../shared/certificates/identity.ts";
import type {
  CertificateMaterial,
  NodeCertificates,
} from "../../shared/certificates/node-certificates.ts";
import { RELAY_PROTOCOL } from "../../shared/protocol/relay-frames.ts";
import { RELAY_OPEN_MS_MAX } from "../../shared/protocol/relay-stream.ts";

/**
 * ALPN names: for etcd's traffic, for users' requests that the leader answers, for calls between managers, and for read
 * requests of any member.
 */
export const STORE_PROTOCOL = "weft-store";
export const API_PROTOCOL = "weft-api";
export const CALL_PROTOCOL = "weft-call";
export const VIEW_PROTOCOL = "weft-view";

/** The timeout of a connection, for hosts that have failed. */
const CONNECT_MS = 1_000;

export interface ManagerAddress {
  /** Absent if any manager can answer. */
  readonly nodeID?: string | undefined;
  /** As "192.168.99.100:2377". */
  readonly addr: string;
}

/** By certificate. Making one takes longer than the rest of a connection. */
const contexts = new WeakMap<CertificateMaterial, SecureContext>();

function contextOf(material: CertificateMaterial): SecureContext {
  const known = contexts.get(material);
  if (known !== undefined) return known;
  const { key, certificate: cert, rootCertificate: ca } = material;
  const context = createSecureContext({ key, cert, ca });
  contexts.set(material, context);
  return context;
}

/** Connects to a manager, and checks its identity by its certificate. */
export function connectToManager(
  { nodeID, addr }: ManagerAddress,
  protocol: string,
  { material }: Pick<NodeCertificates, "material">,
  timeoutMs = CONNECT_MS,
): Promise<TLSSocket> {
  const socket = connect({
    host: hostOf(addr),
    port: Number(addr.slice(addr.lastIndexOf(":") + 1)),
    secureContext: contextOf(material),
    servername: MANAGER_SERVER_NAME,
    ALPNProtocols: [protocol],
  });
  socket.setNoDelay(true);
  return new Promise<TLSSocket>((resolve, reject) => {
    const fail = (why: string, cause?: unknown) => {
      socket.destroy();
      reject(new UnavailableError(`the manager at ${addr} ${why}`, { cause }));
    };
    const timer = setTimeout(() => fail("does not answer"), timeoutMs);
    socket.on("error", (error) => {
      clearTimeout(timer);
      fail(`is not reached: ${messageOf(error)}`, error);
    });
    socket.once("close", () => fail("has closed the connection"));
    socket.once("secureConnect", () => {
      clearTimeout(timer);
      const found = identityOfSubject(socket.getPeerCertificate().subject);
      if (socket.alpnProtocol !== protocol) fail("does not offer this protocol");
      else if (nodeID !== undefined && found?.nodeID !== nodeID) fail("is another node's");
      else resolve(socket);
    });
  });
}

/** Connects to the leader for one relay. A distant node, or one with many relays at once, needs more time than a manager. */
export function connectForRelay(
  addr: string,
  certificates: Pick<NodeCertificates, "material">,
): Promise<TLSSocket> {
  return connectToManager({ addr }, RELAY_PROTOCOL, certificates, RELAY_OPEN_MS_MAX);
}

export interface ManagerRequest {
  readonly method: string;
  readonly path: string;
  readonly headers?: Readonly<Record<string, string | readonly string[] | undefined>>;
  readonly body?: Uint8Array;
  readonly signal?: AbortSignal | undefined;
}

/** Sends one request over its own connection, or over one of the agent's. Resolves when the headers of the answer have arrived. */
export function sendRequest(via: Duplex | Agent, init: ManagerRequest): Promise<IncomingMessage> {
  const { method, path, headers = {}, body = new Uint8Array(), signal } = init;
  return new Promise<IncomingMessage>((resolve, reject) => {
    const sent = httpRequest({
      method,
      path,
      headers: { ...headers, "content-length": String(body.length) } as Record<string, string>,
      ...(via instanceof Duplex ? { createConnection: () => via } : { agent: via }),
      ...(signal === undefined ? {} : { signal }),
    });
    sent.once("response", resolve);
    sent.once("error", (cause) =>
      reject(
        cause instanceof UnavailableError
          ? cause
          : new UnavailableError(`the other manager's answer was lost: ${messageOf(cause)}`, {
              cause,
            }),
      ),
    );
    sent.end(body);
  });
}
