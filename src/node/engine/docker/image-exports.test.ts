import assert from "node:assert/strict";
import { once } from "node:events";
import {
  mkdirSync,
  mkdtempDisposableSync,
  readdirSync,
  readFileSync,
  writeFileSync,
} from "node:fs";
import { type IncomingMessage, request as plainRequest } from "node:http";
import { request as tlsRequest } from "node:https";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { decodeImage } from "../../../shared/docker/engine-objects.ts";
import { blobOf } from "../image-parts.ts";
import { FakeEngineSocket } from "../testing/fake-engine-socket.ts";
import { DescribedBlobs } from "./described-blobs.ts";
import { ImageExports } from "./image-exports.ts";

const IMAGE = { Id: "sha256:a", Architecture: "amd64", RepoTags: ["app:latest"] };
const CONFIG = Buffer.from(JSON.stringify({ architecture: "amd64", rootfs: {} }));
const config = { mediaType: "config", ...blobOf(CONFIG) };

/** Pushes the image as an Engine does. With `certificates`, it demands TLS, and trusts only the registry's folder there. */
async function push({ url = "", headers }: IncomingMessage, certificates: string | undefined) {
  const address = url.split("/")[3] ?? "";
  const login = JSON.parse(Buffer.from(String(headers["x-registry-auth"]), "base64url").toString());
  const init = { method: "PUT", auth: `${login.username}:${login.password}`, agent: false };
  for (const [path, body] of [
    [`blobs/uploads/any?digest=${config.digest}`, CONFIG],
    ["manifests/latest", JSON.stringify({ schemaVersion: 2, config })],
  ] as const) {
    const target = `${address}/v2/weft-export/${path}`;
    const folder = certificates && join(certificates, address);
    const ca = folder && readdirSync(folder).map((name) => readFileSync(join(folder, name)));
    const request = ca
      ? tlsRequest(`https://${target}`, { ...init, ca })
      : plainRequest(`http://${target}`, init);
    (await once(request.end(body), "response"))[0].resume();
  }
}

for (const [engineKind, InsecureRegistryCIDRs] of [
  ["accepts plain HTTP on loopback", ["::1/128", "127.0.0.0/8"]],
  ["demands TLS on loopback", ["10.0.0.0/8"]],
] as const) {
  test(`an Engine that ${engineKind} exports an image, and no certificate stays`, async () => {
    using directory = mkdtempDisposableSync(join(tmpdir(), "weft-certs-"));
    const certificates = engineKind.includes("TLS") ? directory.path : undefined;
    await using engine = await FakeEngineSocket.serve((request, response) => {
      const answer = (json: object) => void response.end(JSON.stringify(json));
      if (request.url?.endsWith("/info")) answer({ RegistryConfig: { InsecureRegistryCIDRs } });
      else if (!request.url?.includes("/push")) answer(IMAGE);
      else
        push(request, certificates).then(
          () => answer({}),
          (error: Error) => answer({ error: error.message }),
        );
    });
    const exports = new ImageExports(engine.client, directory.path);
    const parts = await exports.run(decodeImage(IMAGE), new DescribedBlobs(), AbortSignal.any([]));
    assert.deepEqual([parts.config, readdirSync(directory.path)], [config, []]);
  });
}

test("a certificate that a crash has left goes with its tag, and the user's stays", async () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), "weft-certs-"));
  const folder = join(directory.path, "127.0.0.1:40000");
  mkdirSync(folder);
  for (const name of ["ca.crt", "weft-export.crt"]) writeFileSync(join(folder, name), "");
  await using engine = await FakeEngineSocket.serve((_, response) =>
    response.end(JSON.stringify(IMAGE)),
  );
  const exports = new ImageExports(engine.client, directory.path);
  await exports.sweep(["127.0.0.1:40000/weft-export:latest"]);
  assert.deepEqual(readdirSync(folder), ["ca.crt"]);
});
