/**
 * An external certificate authority with the protocol of cfssl, which signs the nodes' certificates in place of the
 * managers. It has the key of the cluster's root, and the managers do not need it.
 */

import { X509Certificate } from "node:crypto";
import { InvalidParameterError, messageOf, UnavailableError } from "../../base/errors.ts";
import { hostRoots } from "../../base/net/host-roots.ts";
import { request as httpRequest } from "../../base/net/node-http.ts";
import {
  CA_SERVER_NAME,
  identityOfCertificate,
  organizationalUnit,
} from "../../shared/certificates/identity.ts";
import { certificatesIn } from "../../shared/certificates/pem.ts";
import type { ExternalCASpec } from "../../shared/cluster/objects.ts";
import { authorityRequest, type IssueInit, type RootCAMaterial } from "./root-ca.ts";

/** The timeout of a request, as in Docker. Then the next server is asked. */
const ANSWER_MS_MAX = 5_000;
/** cfssl takes the extension from its own field, and not from the request. The value is DER in hex: CA:TRUE. */
const BASIC_CONSTRAINTS = "2.5.29.19";
const IS_AUTHORITY = "30030101ff";
/** Docker's name of the profile that signs authorities. A server without it uses its default one. */
const AUTHORITY_PROFILE = "CA";
/** A certificate with its chain has some kilobytes. */
const ANSWER_BYTES_MAX = 1_000_000;

/**
 * The URLs of the external authorities for this root. An authority without a certificate in its spec is for the
 * cluster's present root.
 */
export function externalURLs(
  externalCAs: readonly ExternalCASpec[] = [],
  { root, presentRoot }: { readonly root: string; readonly presentRoot: string },
): readonly string[] {
  const wanted = fingerprint(root);
  return externalCAs
    .filter(({ caCert = "" }) => fingerprint(caCert || presentRoot) === wanted)
    .map(({ url }) => url);
}

function fingerprint(pem: string): string | undefined {
  try {
    return new X509Certificate(pem).fingerprint256;
  } catch {
    return undefined;
  }
}

export class ExternalCA {
  readonly certificate: string;
  readonly #urls: readonly string[];
  readonly #intermediate: string;

  /** An intermediate certificate (PEM) is appended to each issued one, as by RootCA. */
  constructor(certificate: string, urls: readonly string[], intermediate = "") {
    this.certificate = certificate;
    this.#urls = urls;
    this.#intermediate = intermediate;
  }

  async issue(init: IssueInit): Promise<string> {
    const { nodeID, clusterID, role } = init.identity;
    const unit = organizationalUnit(role);
    const hosts = role === "manager" ? [unit, nodeID, CA_SERVER_NAME] : [unit, nodeID];
    const body = JSON.stringify({
      hosts,
      certificate_request: init.request.pem,
      subject: { CN: nodeID, names: [{ O: clusterID, OU: unit }] },
    });
    const certificate = await this.#ask(body, (pem) => this.#check(pem, init, hosts));
    return `${certificate}${this.#intermediate}`;
  }

  /** Cross-signs another authority, as RootCA does. The request is signed with the other authority's key. */
  async crossSign(other: RootCAMaterial): Promise<string> {
    const certificate_request = await authorityRequest(other);
    const extensions = [{ id: BASIC_CONSTRAINTS, critical: true, value: IS_AUTHORITY }];
    const authority = new X509Certificate(other.certificate);
    const body = JSON.stringify({ certificate_request, extensions, profile: AUTHORITY_PROFILE });
    return await this.#ask(body, (pem) => {
      const signed = new X509Certificate(pem);
      const isOfOther = signed.subject === authority.subject && signed.ca;
      if (this.#isIssuerOf(signed) && isOfOther && isSameKey(signed, authority)) return;
      throw new InvalidParameterError("it returned a certificate with other content");
    });
  }

  /** Asks one server after the other. Rejects with the last error. */
  async #ask(body: string, check: (pem: string) => void): Promise<string> {
    let last: unknown;
    for (const url of this.#urls) {
      try {
        const certificate = certificateIn(await this.#post(url, body));
        check(certificate);
        return certificate;
      } catch (error) {
        last = new UnavailableError(`external CA ${url}: ${messageOf(error)}`, { cause: error });
      }
    }
    throw last;
  }

  #isIssuerOf(certificate: X509Certificate): boolean {
    const root = new X509Certificate(this.certificate);
    return certificate.checkIssued(root) && certificate.verify(root.publicKey);
  }

  /** Throws if the certificate differs from the request, or nodes would not accept it. */
  #check(pem: string, init: IssueInit, hosts: readonly string[]): void {
    const certificate = new X509Certificate(pem);
    const key = certificate.publicKey.export({ format: "der", type: "spki" });
    const identity = identityOfCertificate(pem);
    const wanted = init.identity;
    const problem = [
      [!this.#isIssuerOf(certificate), "another issuer"],
      [!key.equals(init.request.spki), "another key"],
      [
        identity?.nodeID !== wanted.nodeID ||
          identity.clusterID !== wanted.clusterID ||
          identity.role !== wanted.role,
        "another subject",
      ],
      [hosts.some((host) => certificate.checkHost(host) === undefined), "other host names"],
      [certificate.ca, "the rights of a certificate authority"],
      [Date.parse(certificate.validTo) <= init.now, "a validity that has ended"],
    ].find(([isWrong]) => isWrong);
    if (problem === undefined) return;
    throw new InvalidParameterError(`it returned a certificate with ${String(problem[1])}`);
  }

  async #post(url: string, body: string): Promise<string> {
    const isTls = new URL(url).protocol === "https:";
    const send = isTls ? process.getBuiltinModule("node:https").request : httpRequest;
    const { promise, resolve, reject } = Promise.withResolvers<string>();
    const request = send(
      url,
      {
        method: "POST",
        headers: { "Content-Type": "application/json", "Content-Length": Buffer.byteLength(body) },
        signal: AbortSignal.timeout(ANSWER_MS_MAX),
        ...(isTls ? { ca: [...hostRoots(), this.certificate] } : {}),
      },
      (answer) => {
        let text = "";
        answer.setEncoding("utf8");
        answer.on("data", (chunk: string) => {
          text += chunk;
          if (text.length > ANSWER_BYTES_MAX) answer.destroy(new Error("its answer is too long"));
        });
        answer.on("error", reject);
        answer.on("end", () => {
          if (answer.statusCode === 200) resolve(text);
          else reject(new Error(`unexpected status code in CSR response: ${answer.statusCode}`));
        });
      },
    );
    request.on("error", reject);
    request.end(body);
    return await promise;
  }
}

function isSameKey(a: X509Certificate, b: X509Certificate): boolean {
  const der = ({ publicKey }: X509Certificate) => publicKey.export({ format: "der", type: "spki" });
  return der(a).equals(der(b));
}

/** cfssl's `{success, result: {certificate}, errors: [{code, message}]}`. */
function certificateIn(text: string): string {
  const answer = JSON.parse(text) as {
    readonly success?: boolean;
    readonly result?: { readonly certificate?: unknown };
    readonly errors?: readonly { readonly message?: string }[];
  };
  const [certificate] =
    typeof answer.result?.certificate === "string" ? certificatesIn(answer.result.certificate) : [];
  if (answer.success === true && certificate !== undefined) return certificate;
  const reasons = (answer.errors ?? []).map(({ message }) => message).join(", ");
  throw new InvalidParameterError(
    `the certificate signing request failed${reasons === "" ? "" : `: ${reasons}`}`,
  );
}
