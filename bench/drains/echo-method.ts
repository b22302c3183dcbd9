/** The one gRPC method of the part "drains". Its messages are plain bytes. */
import type { MethodDefinition } from "@grpc/grpc-js";

const same = (bytes: Buffer) => bytes;

export const ECHO: MethodDefinition<Buffer, Buffer> = {
  path: "/bench.Drains/Echo",
  requestStream: false,
  responseStream: false,
  requestSerialize: same,
  requestDeserialize: same,
  responseSerialize: same,
  responseDeserialize: same,
};
