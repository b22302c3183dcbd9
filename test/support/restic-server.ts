/** One repository of restic, with version 2 of its REST protocol. Run it with the port and a directory as its arguments. */
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";

const [port, directory = ""] = process.argv.slice(2);
const pathOf = (url: string) => join(directory, encodeURIComponent(url));
mkdirSync(directory, { recursive: true });

const server = createServer((request, response) => {
  const { method, url = "", headers } = request;
  if (method === "POST") {
    const chunks: Buffer[] = [];
    request.on("data", (chunk: Buffer) => chunks.push(chunk));
    request.on("end", () => {
      writeFileSync(pathOf(url), Buffer.concat(chunks));
      response.end();
    });
  } else if (method === "DELETE") {
    rmSync(pathOf(url), { force: true });
    response.end();
  } else if (url.endsWith("/")) {
    const entries = readdirSync(directory)
      .map(decodeURIComponent)
      .filter((each) => each.startsWith(url))
      .map((each) => ({ name: each.slice(url.length), size: statSync(pathOf(each)).size }));
    response.setHeader("Content-Type", "application/vnd.x.restic.rest.v2");
    response.end(JSON.stringify(entries));
  } else if (!existsSync(pathOf(url))) {
    response.writeHead(404).end();
  } else {
    const [, first, last] = /^bytes=(\d+)-(\d*)$/.exec(headers.range ?? "") ?? [];
    const file = readFileSync(pathOf(url));
    const part = file.subarray(Number(first ?? 0), last ? Number(last) + 1 : undefined);
    response
      .writeHead(first === undefined ? 200 : 206, { "Content-Length": part.length })
      .end(part);
  }
});
server.listen(Number(port), () => process.stdout.write("listening\n"));
