/**
 * `node:tls` on the simulated network. The handshake has the round trips of TLS 1.3, and each side verifies the other's
 * real certificate by its own host's clock. The data is not encrypted.
 */
import { X509Certificate } from "node:crypto";
import { currentProcess } from "../world/process.ts";
import { type ConnectOptions, Server, Socket, systemError } from "./net.ts";

/** Certificates in PEM. */
export interface SecureContext {
  readonly cert?: string | undefined;
  readonly ca?: string | undefined;
}

export interface TLSOptions extends ConnectOptions, SecureContext {
  readonly secureContext?: SecureContext;
  readonly servername?: string;
  readonly ALPNProtocols?: readonly string[];
  readonly rejectUnauthorized?: boolean | undefined;
  readonly handshakeTimeout?: number;
}

/** One side's part of the handshake. */
interface Hello {
  readonly protocols: readonly string[];
  readonly cert?: string | undefined;
}

/** A simulated host trusts no public root. */
export function getCACertificates(): string[] {
  return [];
}

export function createSecureContext(context: SecureContext): SecureContext {
  return context;
}

export class TLSSocket extends Socket {
  readonly encrypted = true;
  authorized = false;
  authorizationError: string | undefined;
  alpnProtocol: string | false = false;
  #peerCertificate: X509Certificate | undefined;

  getPeerX509Certificate(): X509Certificate | undefined {
    return this.#peerCertificate;
  }

  getPeerCertificate() {
    return this.#peerCertificate?.toLegacyObject() ?? {};
  }

  verify({ cert = "" }: Hello, { ca = "" }: SecureContext, servername?: string): void {
    const chain = certificatesIn(cert);
    [this.#peerCertificate] = chain;
    this.authorizationError = problemOf(chain, certificatesIn(ca), servername);
    this.authorized = this.authorizationError === undefined;
  }
}

export function connect(options: TLSOptions): TLSSocket {
  const { ALPNProtocols: protocols = [], secureContext: context = options } = options;
  const socket = new TLSSocket().connect(options);
  const onEarlyEnd = () => socket.destroy(systemError("read", "ECONNRESET"));
  socket.cork();
  socket.once("connect", () => socket.sendHandshake({ protocols } satisfies Hello));
  socket.once("end", onEarlyEnd);
  socket.once("handshake", (hello: Hello) => {
    socket.off("end", onEarlyEnd);
    socket.alpnProtocol = hello.protocols[0] ?? false;
    socket.verify(hello, context, options.servername);
    if (!socket.authorized && options.rejectUnauthorized !== false)
      return void socket.destroy(new Error(socket.authorizationError));
    socket.sendHandshake({ protocols, cert: context.cert } satisfies Hello);
    socket.uncork();
    socket.emit("secureConnect");
  });
  return socket;
}

/** Asks each client for a certificate, and leaves the decision about it to its listener. */
class TLSServer extends Server {
  readonly #options: TLSOptions;
  #context: SecureContext;

  constructor(options: TLSOptions) {
    super();
    this.#options = options;
    this.#context = options;
    this.on("connection", (socket: TLSSocket) => this.#shakeHands(socket));
  }

  setSecureContext(context: SecureContext): void {
    this.#context = context;
  }

  protected override newSocket(): Socket {
    return new TLSSocket({}, this.process);
  }

  #shakeHands(socket: TLSSocket): void {
    const { ALPNProtocols: offered = [], handshakeTimeout = 120_000 } = this.#options;
    const context = this.#context;
    const fail = (error: Error) => this.emit("tlsClientError", error, socket);
    const late = this.process.timer(handshakeTimeout, () => fail(new Error("handshake timeout")));
    socket.on("error", fail).once("close", () => late.cancel());
    socket.once("handshake", ({ protocols: asked }: Hello) => {
      const protocols = offered.filter((protocol) => asked.includes(protocol));
      socket.alpnProtocol = protocols[0] ?? false;
      socket.sendHandshake({ protocols, cert: context.cert } satisfies Hello);
      socket.once("handshake", (hello: Hello) => {
        late.cancel();
        socket.off("error", fail).verify(hello, context);
        this.emit("secureConnection", socket);
      });
    });
  }
}

export function createServer(options: TLSOptions, onConnection: (socket: TLSSocket) => void) {
  return new TLSServer(options).on("secureConnection", onConnection);
}

/** OpenSSL's reason for refusing the chain. Undefined if it is valid. */
function problemOf(
  chain: readonly X509Certificate[],
  roots: readonly X509Certificate[],
  servername: string | undefined,
): string | undefined {
  const now = currentProcess().host.timeOfDay;
  for (const [at, certificate] of chain.entries()) {
    if (now < Date.parse(certificate.validFrom)) return "certificate is not yet valid";
    if (now > Date.parse(certificate.validTo)) return "certificate has expired";
    if (roots.some((root) => isSigned(certificate, root))) {
      const isNamed = servername === undefined || chain[0]?.checkHost(servername) !== undefined;
      return isNamed ? undefined : "Hostname/IP does not match certificate's altnames";
    }
    const next = chain[at + 1];
    if (next === undefined || !isSigned(certificate, next)) break;
  }
  return "unable to verify the first certificate";
}

/** Parsing and verifying would take most of a handshake's CPU time. At this size the cache is cleared. */
const PARSED_MAX = 1_000;
const parsed = new Map<string, readonly X509Certificate[]>();
const signers = new WeakMap<X509Certificate, X509Certificate>();

function certificatesIn(pem: string): readonly X509Certificate[] {
  if (parsed.size > PARSED_MAX) parsed.clear();
  const certificates =
    parsed.get(pem) ??
    pem
      .split(/(?=-----BEGIN CERTIFICATE)/)
      .filter((block) => block.trim() !== "")
      .map((block) => new X509Certificate(block));
  parsed.set(pem, certificates);
  return certificates;
}

function isSigned(certificate: X509Certificate, signer: X509Certificate): boolean {
  if (signers.get(certificate) === signer) return true;
  if (!certificate.checkIssued(signer) || !certificate.verify(signer.publicKey)) return false;
  signers.set(certificate, signer);
  return true;
}
