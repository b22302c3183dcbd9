/** HTTP connections that Docker's CLI makes, with the user's settings for SSH and TLS. */
import { spawn } from "node:child_process";
import type { Agent as HttpAgent } from "node:http";
import type { Socket } from "node:net";
import { Duplex } from "node:stream";
import { Agent } from "../../../base/net/node-http.ts";
import { command } from "../../../base/text/shell-command.ts";

/** A message has only this many of the last characters that the CLI has printed. */
const STDERR_LENGTH_MAX = 2_000;

/** The agent calls these methods of a socket. They mean nothing for pipes. */
const SOCKET_METHODS = { setKeepAlive() {}, setTimeout() {}, ref() {}, unref() {} };

/** `flags` select the daemon. Requests share connections, because each new one costs a login. */
export function dialAgent(flags: readonly string[]): HttpAgent {
  const agent = new Agent({ keepAlive: true });
  agent.createConnection = () => dial(flags);
  process.once("exit", () => agent.destroy());
  return agent;
}

function dial(flags: readonly string[]): Duplex {
  const child = spawn("docker", [...flags, "system", "dial-stdio"]);
  const { stdin, stdout, stderr } = child;
  // An idle connection must not delay the command's end.
  child.unref();
  for (const pipe of [stdin, stdout, stderr]) (pipe as Socket).unref();
  const connection = new Duplex({
    allowHalfOpen: false,
    read: () => void stdout.resume(),
    // A write fails if the CLI has ended. Its own message has the cause.
    write: (chunk: Buffer, _encoding, done) => void stdin.write(chunk, () => done()),
    destroy(error, done) {
      stdin.destroy();
      stdout.destroy();
      child.kill();
      done(error);
    },
  });
  let printed = "";
  stdin.on("error", () => {});
  stdout.on("data", (chunk: Buffer) => connection.push(chunk) || stdout.pause());
  stderr.setEncoding("utf8").on("data", (text: string) => {
    printed = (printed + text).slice(-STDERR_LENGTH_MAX);
  });
  connection.once("finish", () => connection.destroy());
  child.once("error", (error) => connection.destroy(startFailure(error)));
  child.once("close", (status) => {
    if (status !== 0) return void connection.destroy(dialFailure(flags, printed));
    connection.push(null);
    // An idle connection has no reader, so the agent would miss its end.
    connection.read(0);
  });
  return Object.assign(connection, SOCKET_METHODS);
}

function startFailure(error: NodeJS.ErrnoException): Error {
  if (error.code !== "ENOENT") return new Error(`docker does not start: ${error.message}`);
  return new Error(
    "the command docker is missing: install Docker's CLI, which makes the connection",
  );
}

/** If ssh ends before the first write, the CLI reports only a broken pipe. */
function dialFailure(flags: readonly string[], stderr: string): Error {
  const reason = stderr.trim() || "Docker's CLI has ended the connection";
  return new Error(`${reason}
Check that ${command("docker", ...flags, "version")} works`);
}
