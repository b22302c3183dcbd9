/** A real nginx as a task. It answers with its address and the path that it has read. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { until } from "../../../src/lab/until.ts";
import type { ProxyServer } from "../../../src/node/proxy/proxy.ts";
import { askRaw } from "./clients.ts";

const PORT = 8001;

export async function startNginx(directory: string) {
  const temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"];
  const file = join(directory, "nginx.conf");
  writeFileSync(
    file,
    `daemon off; master_process off; pid nginx.pid; events {}
    http {
      access_log off; ${temporary.map((name) => `${name}_temp_path temporary;`).join(" ")}
      server { listen ${PORT}; location / { return 200 "$server_addr $uri"; } }
    }`,
  );
  const nginx = spawn("nginx", ["-p", directory, "-c", file, "-e", "stderr"], { stdio: "ignore" });
  const ended = once(nginx, "exit");
  const answers = () => askRaw(["GET / HTTP/1.0"], PORT).then(Boolean, () => false);
  await until(answers, { what: "nginx" });
  return {
    server: (address: string): ProxyServer => ({ address, port: PORT, state: "live", share: 1 }),
    async [Symbol.asyncDispose]() {
      nginx.kill();
      await ended;
    },
  };
}
