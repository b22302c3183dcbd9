/** An external certificate authority for tests, with cfssl's `POST /api/v1/cfssl/sign` on loopback. */
import "reflect-metadata";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import * as x509 from "@peculiar/x509";
import { identityOfSubject } from "../../../shared/certificates/identity.ts";
import { RootCA, type RootCAMaterial, verifyRequest } from "../root-ca.ts";
import { signingKey } from "../signing-key.ts";

const DAY_MS = 86_400_000;

interface SignRequest {
  readonly certificate_request: string;
  readonly subject?: {
    readonly CN: string;
    readonly names: readonly { readonly O: string; readonly OU: string }[];
  };
  readonly profile?: string;
  readonly extensions?: readonly { readonly id: string; readonly value: string }[];
}

export class CfsslServer implements AsyncDisposable {
  readonly url: string;
  /** The number of certificates that were signed. */
  signed = 0;
  /** The error that the server answers. It signs when absent. */
  refusal: string | undefined;
  readonly #close: () => Promise<void>;

  private constructor(url: string, close: () => Promise<void>) {
    this.url = url;
    this.#close = close;
  }

  static async start(root: RootCAMaterial): Promise<CfsslServer> {
    const answer = async (request: IncomingMessage, response: ServerResponse) => {
      const asked = JSON.parse(await text(request)) as SignRequest;
      const message = started.refusal ?? policyRefusal(asked);
      const errors = message === undefined ? [] : [{ code: 1, message }];
      const certificate = errors.length === 0 ? await sign(root, asked) : undefined;
      if (certificate !== undefined) started.signed += 1;
      const success = certificate !== undefined;
      const result = success ? { certificate } : null;
      response.end(JSON.stringify({ success, result, errors, messages: [] }));
    };
    const server = createServer((request, response) => void answer(request, response));
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
    const { port } = server.address() as AddressInfo;
    const close = async () => {
      server.closeAllConnections();
      await new Promise((resolve) => server.close(resolve));
    };
    const started = new CfsslServer(`http://127.0.0.1:${port}/api/v1/cfssl/sign`, close);
    return started;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#close();
  }
}

/** As on a server that was set up for Docker Swarm, only the profile `CA` allows extensions. */
function policyRefusal({ extensions, profile }: SignRequest): string | undefined {
  return extensions === undefined || profile === "CA" ? undefined : "Invalid certificate request";
}

async function sign(root: RootCAMaterial, asked: SignRequest): Promise<string> {
  const { certificate_request: request, subject } = asked;
  const [names] = subject?.names ?? [];
  const identity = identityOfSubject({ ...names, CN: subject?.CN });
  if (identity === undefined) return await signAuthority(root, request);
  const init = {
    request: await verifyRequest(request),
    identity,
    validityMs: 90 * DAY_MS,
    now: Date.now(),
  };
  return await new RootCA(root).issue(init);
}

/** Signs a request for another authority's certificate. */
async function signAuthority(root: RootCAMaterial, request: string): Promise<string> {
  const asked = new x509.Pkcs10CertificateRequest(request);
  const { key, algorithm } = await signingKey(root.key);
  const certificate = await x509.X509CertificateGenerator.create({
    subject: asked.subjectName,
    issuer: new x509.X509Certificate(root.certificate).subjectName,
    notAfter: new Date(Date.now() + 365 * DAY_MS),
    signingAlgorithm: algorithm,
    publicKey: asked.publicKey,
    signingKey: key,
    extensions: [new x509.BasicConstraintsExtension(true, undefined, true)],
  });
  return certificate.toString("pem");
}
