/** Finds out who answers on a new connection, before a client's request is sent there. */
import { spawn } from "node:child_process";
import type { Socket } from "node:net";
import { Duplex } from "node:stream";

/** Weft knows this path in every state of its node, and an Engine does not. */
const REQUEST = "GET /weft/node HTTP/1.1\r\nHost: weft\r\n\r\n";
/** A starting daemon lets its clients wait. The connection fails after this time. */
const ANSWER_MS_MAX = 60_000;
/** A longer answer comes from another program. */
const ANSWER_LENGTH_MAX = 1_000_000;
/** A message has only this many of the last characters that a program has printed. */
const STDERR_LENGTH_MAX = 2_000;

export type Greeting =
  | { readonly kind: "weft"; readonly connection: Duplex }
  | { readonly kind: "engine" }
  | { readonly kind: "closed"; readonly error: NodeJS.ErrnoException | undefined }
  | { readonly kind: "silent" }
  | { readonly kind: "other"; readonly text: string };

/** Closes the connection unless Weft answers. */
export function greet(connection: Duplex): Promise<Greeting> {
  return new Promise((resolve) => {
    let answer = "";
    const end = (greeting: Greeting) => {
      clearTimeout(timer);
      connection.pause().off("data", onData).off("end", onClose).off("close", onClose);
      if (greeting.kind !== "weft") connection.destroy();
      resolve(greeting);
    };
    const onClose = () => end({ kind: "closed", error: connection.errored ?? undefined });
    const onData = (chunk: Buffer) => {
      answer += chunk.toString("latin1");
      if (!"HTTP/1.".startsWith(answer.slice(0, 7)) || answer.length > ANSWER_LENGTH_MAX)
        end({ kind: "other", text: answer.split(/\r?\n/, 1)[0] ?? "" });
      else if (/^\S+ 404 /.test(answer)) end({ kind: "engine" });
      else if (isComplete(answer)) end({ kind: "weft", connection });
    };
    const timer = setTimeout(() => end({ kind: "silent" }), ANSWER_MS_MAX);
    connection.on("error", () => {});
    connection.on("data", onData).once("end", onClose).once("close", onClose).write(REQUEST);
  });
}

function isComplete(answer: string): boolean {
  const bodyAt = answer.indexOf("\r\n\r\n") + 4;
  if (bodyAt < 4) return false;
  const length = /^content-length: *(\d+)/im.exec(answer.slice(0, bodyAt))?.[1];
  if (length === undefined) return answer.endsWith("\r\n0\r\n\r\n");
  return answer.length >= bodyAt + Number(length);
}

/** A program's input and output as a connection. If the program fails, the connection's error has its messages. */
export function programConnection(program: string, words: readonly string[]): Duplex {
  const child = spawn(program, words);
  const { stdin, stdout, stderr } = child;
  // An idle connection must not delay the command's end.
  child.unref();
  for (const pipe of [stdin, stdout, stderr]) (pipe as Socket).unref();
  const connection = new Duplex({
    read: () => void stdout.resume(),
    // A write fails if the program has ended. Its own message has the cause.
    write: (chunk: Buffer, _encoding, done) => void stdin.write(chunk, () => done()),
    final: (done) => void stdin.end(() => done()),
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
  child.once("error", (error) => connection.destroy(error));
  child.once("close", (status) => {
    if (status === 0) connection.push(null);
    else connection.destroy(new Error(printed.replaceAll("\r", "").trim()));
  });
  return connection;
}
