/**
 * The node's calls to the cluster's CA: the root certificate, the first certificate by join token, and renewals by the
 * present certificate.
 */

import { connect } from "node:tls";
import { create } from "@bufbuild/protobuf";
import { ChannelCredentials } from "@grpc/grpc-js";
import { SystemError } from "../../base/errors.ts";
import type { NodeAvailability } from "../cluster/objects.ts";
import {
  GetRootCACertificateRequestSchema,
  IssueNodeCertificateRequestSchema,
  NodeCA,
} from "../protocol/gen/weft_pb.ts";
import { RpcClient } from "../protocol/rpc.ts";
import {
  CA_SERVER_NAME,
  identityOfSubject,
  MANAGER_SERVER_NAME,
  type NodeIdentity,
} from "./identity.ts";
import { parseJoinToken, rootDigest } from "./join-token.ts";
import type { CertificateMaterial } from "./node-certificates.ts";

interface CallInit {
  /** The manager's address, as "192.168.99.100:2377". */
  readonly addr: string;
  readonly deadlineMs: number;
  readonly signal?: AbortSignal | undefined;
}

/**
 * The cluster's root certificate. TLS cannot verify the manager yet, so the digest in the join token verifies the
 * certificate.
 */
export async function fetchRootCertificate(
  init: CallInit & { readonly token: string },
): Promise<string> {
  const { digest } = parseJoinToken(init.token);
  const credentials = ChannelCredentials.createSsl(null, null, null, {
    rejectUnauthorized: false,
    checkServerIdentity: () => undefined,
  });
  const request = create(GetRootCACertificateRequestSchema);
  const response = await call(init, credentials, (client) =>
    client.unary(NodeCA.method.getRootCACertificate, request, init),
  );
  if (rootDigest(response.certificate) !== digest) {
    throw new SystemError(`remote CA does not match fingerprint. Expected: ${digest}`);
  }
  return response.certificate;
}

/** A new member's certificate for the key of `request`. */
export async function requestMembership(
  init: CallInit & {
    readonly rootCertificate: string;
    readonly request: string;
    readonly token: string;
    readonly availability: NodeAvailability;
    readonly advertiseAddr: string;
    readonly dataPathAddr: string;
    readonly hostRoutes: readonly string[];
  },
): Promise<string> {
  const credentials = ChannelCredentials.createSsl(Buffer.from(init.rootCertificate));
  const request = create(IssueNodeCertificateRequestSchema, {
    csr: init.request,
    token: init.token,
    availability: init.availability,
    advertiseAddr: init.advertiseAddr,
    dataPathAddr: init.dataPathAddr,
    hostRoutes: [...init.hostRoutes],
  });
  const response = await call(init, credentials, (client) =>
    client.unary(NodeCA.method.issueNodeCertificate, request, init),
  );
  return response.certificate;
}

/** A member's next certificate, for the key of `request`. */
export async function requestRenewal(
  init: CallInit & { readonly material: CertificateMaterial; readonly request: string },
): Promise<string> {
  const request = create(IssueNodeCertificateRequestSchema, { csr: init.request });
  const response = await call(init, memberCredentials(init.material), (client) =>
    client.unary(NodeCA.method.issueNodeCertificate, request, init),
  );
  return response.certificate;
}

/** A member's next certificate after its own has expired. `request` is for that certificate's key. */
export async function requestLateRenewal(
  init: CallInit & {
    readonly material: CertificateMaterial;
    readonly request: string;
    readonly token: string;
  },
): Promise<string> {
  const credentials = ChannelCredentials.createSsl(Buffer.from(init.material.rootCertificate));
  const request = create(IssueNodeCertificateRequestSchema, {
    csr: init.request,
    expiredCertificate: init.material.certificate,
    renewalToken: init.token,
  });
  const response = await call(init, credentials, (client) =>
    client.unary(NodeCA.method.issueNodeCertificate, request, init),
  );
  return response.certificate;
}

/** Presents this node's certificate and trusts only the cluster's root. */
export function memberCredentials(material: CertificateMaterial): ChannelCredentials {
  return ChannelCredentials.createSsl(
    Buffer.from(material.rootCertificate),
    Buffer.from(material.key),
    Buffer.from(material.certificate),
  );
}

/** The identity of the cluster's manager at this address. Undefined if none answers in time. */
export function managerAt(
  server: { readonly host: string; readonly port: number },
  { rootCertificate: ca }: CertificateMaterial,
  timeoutMs: number,
): Promise<NodeIdentity | undefined> {
  const socket = connect({ ...server, ca, servername: MANAGER_SERVER_NAME, timeout: timeoutMs });
  return new Promise<NodeIdentity | undefined>((resolve) => {
    socket.once("secureConnect", () =>
      resolve(identityOfSubject(socket.getPeerCertificate().subject)),
    );
    socket.once("timeout", () => resolve(undefined));
    socket.on("error", () => resolve(undefined));
  }).finally(() => socket.destroy());
}

async function call<T>(
  init: CallInit,
  credentials: ChannelCredentials,
  make: (client: RpcClient) => Promise<T>,
): Promise<T> {
  const client = new RpcClient({ addr: init.addr, credentials, serverName: CA_SERVER_NAME });
  try {
    return await make(client);
  } finally {
    client.close();
  }
}
