/**
 * `@grpc/grpc-js` on simulated sockets. The real library needs Node's native HTTP/2, whose timing no seed controls. This
 * one carries the same encoded messages and ends calls with the same events, which units/rpc.cases.ts checks.
 */
export { Metadata, status } from "@grpc/grpc-js";
export { ChannelCredentials, Client } from "./grpc/client.ts";
export { Server, ServerCredentials } from "./grpc/server.ts";
