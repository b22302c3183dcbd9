/**
 * Takes one push of the local Engine, with the upload calls of the OCI distribution API. It listens on loopback. It serves
 * no content, and only the holder of its password can write.
 */
import { hash, randomBytes } from "node:crypto";
import { once } from "node:events";
import type { IncomingMessage, OutgoingHttpHeaders, RequestListener, Server } from "node:http";
import type { AddressInfo } from "node:net";
import { createServer } from "../../../base/net/node-http.ts";
import { EXPORT_PATH } from "../../../shared/docker/export-names.ts";
import type { BlobStore, Descriptor } from "../image-parts.ts";
import { LOOPBACK, type PushCertificate } from "./push-certificate.ts";

const USERNAME = "weft";
const UPLOADS = "blobs/uploads/";
const BASE = `/v2/${EXPORT_PATH}/`;

type Answer = readonly [status: number, headers?: OutgoingHttpHeaders];

export class PushTarget implements Disposable {
  /** The pushed manifests. An image for several platforms has several. */
  readonly manifests: Descriptor[] = [];
  readonly #blobs: BlobStore;
  readonly #server: Server;
  readonly #password = randomBytes(24).toString("hex");
  readonly #failed = new AbortController();

  /** Begins to listen. Without a certificate, the target speaks plain HTTP. */
  static async open(blobs: BlobStore, certificate?: PushCertificate): Promise<PushTarget> {
    const target = new PushTarget(blobs, certificate);
    await once(target.#server.listen(0, LOOPBACK), "listening");
    return target;
  }

  private constructor(blobs: BlobStore, certificate: PushCertificate | undefined) {
    this.#blobs = blobs;
    const listener: RequestListener = (request, response) => {
      this.#answer(request).then(
        ([status, headers]) => response.writeHead(status, headers).end(),
        (error: unknown) => {
          // If the Engine has broken the upload off, its own answer has the reason.
          if (request.errored?.message !== "aborted") this.#failed.abort(error);
          response.destroy();
        },
      );
    };
    const options = { requestTimeout: 0, ...certificate };
    this.#server = certificate
      ? process.getBuiltinModule("node:https").createServer(options, listener)
      : createServer(options, listener);
  }

  /** Aborted when the store refuses a blob. The Engine would repeat the upload for a minute. */
  get failed(): AbortSignal {
    return this.#failed.signal;
  }

  get repository(): string {
    return `${this.#address}/${EXPORT_PATH}`;
  }

  /** The value of the header `X-Registry-Auth`. */
  get auth(): string {
    const login = { username: USERNAME, password: this.#password, serveraddress: this.#address };
    // The Engine expects the URL alphabet with padding.
    return btoa(JSON.stringify(login)).replaceAll("+", "-").replaceAll("/", "_");
  }

  [Symbol.dispose](): void {
    this.#server.close().closeAllConnections();
  }

  get #address(): string {
    return `${LOOPBACK}:${(this.#server.address() as AddressInfo).port}`;
  }

  async #answer(request: IncomingMessage): Promise<Answer> {
    if (!this.#isAuthorized(request)) return [401, { "www-authenticate": 'Basic realm="weft"' }];
    const { pathname, searchParams } = new URL(request.url ?? "", "http://localhost");
    if (!pathname.startsWith(BASE)) return [404];
    const path = pathname.slice(BASE.length);
    const location = `${BASE}${UPLOADS}any`;
    switch (`${request.method} ${path.slice(0, path.lastIndexOf("/") + 1)}`) {
      case "HEAD blobs/":
        return this.#describe(path.slice("blobs/".length));
      case `POST ${UPLOADS}`:
        return [202, { location }];
      // The classic store sends the whole blob with one PATCH, and containerd's with the PUT.
      case `PATCH ${UPLOADS}`:
        return [202, { location, range: `0-${(await this.#blobs.add(request)).size - 1}` }];
      case `PUT ${UPLOADS}`:
        return await this.#finish(searchParams.get("digest") ?? "", request);
      case "PUT manifests/":
        return await this.#addManifest(request);
      default:
        return [404];
    }
  }

  /** Whether the request has the password. The hashes keep the time of the comparison from showing the password. */
  #isAuthorized({ headers }: IncomingMessage): boolean {
    const expected = `Basic ${btoa(`${USERNAME}:${this.#password}`)}`;
    return hash("sha256", headers.authorization ?? "") === hash("sha256", expected);
  }

  #describe(digest: string): Answer {
    const size = this.#blobs.sizeOf(digest);
    if (size === undefined) return [404];
    const type = { "content-type": "application/octet-stream" };
    return [200, { ...type, "content-length": size, "docker-content-digest": digest }];
  }

  async #finish(digest: string, request: IncomingMessage): Promise<Answer> {
    if (request.headers["content-length"] !== "0") await this.#blobs.add(request);
    if (this.#blobs.sizeOf(digest) === undefined) return [400];
    return [201, { location: `${BASE}blobs/${digest}`, "docker-content-digest": digest }];
  }

  async #addManifest(request: IncomingMessage): Promise<Answer> {
    const blob = await this.#blobs.add(request);
    this.manifests.push({ mediaType: request.headers["content-type"] ?? "", ...blob });
    return [201, { "docker-content-digest": blob.digest }];
  }
}
