/** A gRPC server. It stops gracefully with its library's own function. */
import { type handleUnaryCall, Server, ServerCredentials } from "@grpc/grpc-js";
import { ECHO } from "../echo-method.ts";
import { afterWork, onStop, PORT } from "./task.ts";

const echo: handleUnaryCall<Buffer, Buffer> = ({ request }, answer) =>
  afterWork(() => answer(null, request));

const server = new Server();
server.addService({ echo: ECHO }, { echo });
server.bindAsync(`0.0.0.0:${PORT}`, ServerCredentials.createInsecure(), (error) => {
  if (error !== null) throw error;
});
onStop((done) => server.tryShutdown(done));
