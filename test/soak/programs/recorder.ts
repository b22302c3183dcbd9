/** Prints the time and the path of each request at the port named by its argument. Tasks record their work here. */
import { createServer } from "node:http";

createServer((request, response) => {
  process.stdout.write(`${Date.now()}${request.url}\n`);
  response.end();
}).listen(Number(process.argv[2]));
