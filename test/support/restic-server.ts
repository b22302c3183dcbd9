/** One repository of restic in memory, with version 2 of its REST protocol. Run it with the port as its argument. */
import { createServer } from "node:http";

const files = new Map<string, Buffer>();

const server = createServer((request, response) => {
  const { method, url = "", headers } = request;
  const file = files.get(url);
  if (method === "POST") {
    const chunks: Buffer[] = [];
    request.on("data", (chunk: Buffer) => chunks.push(chunk));
    request.on("end", () => {
      files.set(url, Buffer.concat(chunks));
      response.end();
    });
  } else if (method === "DELETE") {
    files.delete(url);
    response.end();
  } else if (url.endsWith("/")) {
    const entries = [...files]
      .filter(([path]) => path.startsWith(url))
      .map(([path, { length }]) => ({ name: path.slice(url.length), size: length }));
    response.setHeader("Content-Type", "application/vnd.x.restic.rest.v2");
    response.end(JSON.stringify(entries));
  } else if (file === undefined) {
    response.writeHead(404).end();
  } else {
    const [, first, last] = /^bytes=(\d+)-(\d*)$/.exec(headers.range ?? "") ?? [];
    const part = file.subarray(Number(first ?? 0), last ? Number(last) + 1 : undefined);
    response
      .writeHead(first === undefined ? 200 : 206, { "Content-Length": part.length })
      .end(part);
  }
});
server.listen(Number(process.argv[2]), () => process.stdout.write("listening\n"));
