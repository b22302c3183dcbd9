/** Version 0.3.0 relays to tasks in gRPC calls. This version only refuses those calls, with the reason. */
import { create, type MessageInitShape } from "@bufbuild/protobuf";
import type { ServerDuplexStream } from "@grpc/grpc-js";
import { NotImplementedError } from "../../base/errors.ts";
import { Dispatcher, type RelayFrame, RelayFrameSchema } from "./gen/weft_pb.ts";
import type { RpcClient } from "./rpc.ts";

const OLD_VERSION = "0.3.0";

export function hasOldRelay(version: string): boolean {
  return version === OLD_VERSION;
}

/** `node` names the one with that version, as "the leading manager". */
export function oldRelayError(node: string): NotImplementedError {
  return new NotImplementedError(
    `${node} runs Weft ${OLD_VERSION}, which cannot relay commands to or from a newer version: ` +
      "finish the upgrade, or run the command on the task's node",
  );
}

/** The leader's answer to a manager of 0.3.0. */
export function refuseReachTask(call: ServerDuplexStream<RelayFrame, RelayFrame>): void {
  call.on("error", () => {}).resume();
  call.write(failureOf("this manager"));
  call.end();
}

/** A node's answer to a leader of 0.3.0. Returns the function that ends the call. */
export function refuseAskRelay(client: RpcClient, relayID: string): () => void {
  const call = client.duplex(Dispatcher.method.serveTask);
  call.on("error", () => {}).resume();
  call.write(frameOf({ case: "open", value: relayID }));
  call.write(failureOf("the leading manager"));
  return () => call.cancel();
}

function failureOf(node: string): RelayFrame {
  const { code, message } = oldRelayError(node);
  return frameOf({ case: "failure", value: { code, message } });
}

function frameOf(kind: NonNullable<MessageInitShape<typeof RelayFrameSchema>["kind"]>): RelayFrame {
  return create(RelayFrameSchema, { kind });
}
