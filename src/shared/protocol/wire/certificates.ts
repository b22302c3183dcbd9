/** The certificates of host names on the wire. */

import { create } from "@bufbuild/protobuf";
import { defined } from "../../../base/data/defined.ts";
import { whole } from "../../../base/data/every-field.ts";
import { applyDelta, diffKeyed } from "../../mesh/keyed-delta.ts";
import { chunksOf } from "../chunks.ts";
import { type Certificates, CertificatesSchema } from "../gen/weft_pb.ts";
import type { HostCertificate, NodeCertificates } from "../host-certificates.ts";

/** More certificates continue in another message. */
const MESSAGE_BYTES_MAX = 1024 * 1024;
const ID = /^[0-9a-f]{32}$/;
const THUMBPRINT = /^[\w-]{43}$/;
const NONE: NodeCertificates["certificates"] = new Map();

/** The messages from `before`, which the node has, to `after`. None if both are the same object. */
export function encodeCertificates(
  before: NodeCertificates | undefined,
  after: NodeCertificates,
): readonly Certificates[] {
  if (before === after) return [];
  const { put, remove } = diffKeyed(before?.certificates ?? NONE, after.certificates);
  const chunks = chunksOf(
    put,
    MESSAGE_BYTES_MAX,
    ({ hosts, pem }) => pem.length + hosts.join().length,
  );
  return chunks.map((chunk, index) =>
    create(CertificatesSchema, {
      complete: before === undefined && index === 0,
      more: index < chunks.length - 1,
      thumbprint: after.thumbprint ?? "",
      put: chunk.map((one) => ({ ...one, hosts: [...one.hosts] })),
      remove: index === 0 ? [...remove] : [],
    }),
  );
}

/** The state after a message. IDs become file names and the thumbprint a part of a response, so invalid ones are left out. */
export function decodeCertificates(
  before: NodeCertificates | undefined,
  message: Certificates,
): NodeCertificates {
  const known = message.complete ? NONE : (before?.certificates ?? NONE);
  const put = message.put
    .filter(({ id }) => ID.test(id))
    .map(({ id, hosts, pem }) => whole<HostCertificate>()({ id, hosts, pem }));
  const thumbprint = THUMBPRINT.test(message.thumbprint) ? message.thumbprint : undefined;
  return {
    ...defined({ thumbprint }),
    certificates: applyDelta(known, { put, remove: message.remove }, ({ id }) => id),
  };
}
