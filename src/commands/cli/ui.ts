/** `weft ui` */
import { isIP } from "node:net";
import { systemClock } from "../../base/clock.ts";
import { parseTcpAddress } from "../../daemon/api/server/address.ts";
import { askDaemon, streamFromDaemon } from "./ask-daemon.ts";
import type { Command } from "./command.ts";
import { hasKernelAccess } from "./kernel-access.ts";
import { DAEMON_HOST_OPTION } from "./options/common-options.ts";
import { type OptionTable, readOptions } from "./options/options.ts";
import { readTlsFiles } from "./options/tls-files.ts";
import { describeTrace } from "./reports/trace-text.ts";
import { UsageError } from "./usage-error.ts";

const OPTIONS = {
  host: DAEMON_HOST_OPTION,
  listen: {
    kind: "string",
    value: "ADDRESS:PORT",
    default: "127.0.0.1:9481",
    help: "where the page is served",
  },
  "no-logs": { kind: "boolean", help: "serve the page without the tasks' logs" },
  tlscacert: { kind: "string", value: "FILE", help: "CA that signs the browsers' certificates" },
  tlscert: { kind: "string", value: "FILE", help: "certificate of the page's address" },
  tlskey: { kind: "string", value: "FILE", help: "its private key" },
} as const satisfies OptionTable;

export const uiCommand: Command = {
  summary: "Serve a live page of the whole cluster",
  description: [
    "Prints the address of a page that shows problems, nodes, services, tasks and their traffic as they change. The page cannot change anything. It is served until Ctrl-C, or until its SSH session ends.",
    "If the command asks a manager, the page also shows the tasks' logs. The address contains a secret token, so treat it as a password.",
    "By default only this machine can open it, so type the command where your browser runs. Any other address than loopback needs the three TLS files, and a certificate in the browser.",
  ],
  options: OPTIONS,
  examples: [
    "weft ui",
    "weft ui --host ssh://root@n1",
    "weft ui --listen 192.168.99.100:9481 --tlscacert ca.pem --tlscert cert.pem --tlskey key.pem",
  ],
  async run(words) {
    const options = readOptions(OPTIONS, { words, env: process.env });
    const { host, listen } = options;
    const address = parseTcpAddress(listen);
    if (address === undefined) throw new UsageError(`--listen ${listen} is not as 127.0.0.1:9481`);
    const tls = readTlsFiles(options);
    if (tls === undefined && !isLoopback(address.host)) {
      throw new UsageError(
        `--listen ${listen} is open to other hosts: add --tlscacert, --tlscert and --tlskey`,
      );
    }
    const [{ ClusterFeed }, { UIServer }, { readPageAssets }] = await Promise.all([
      import("../ui/cluster-feed.ts"),
      import("../ui/ui-server.ts"),
      import("../ui/page-assets.ts"),
    ]);
    const ask = (path: string) => askDaemon(host, path);
    await ask("/weft/overview");
    const feed = new ClusterFeed({ clock: systemClock, ask, showsLogs: !options["no-logs"] });
    const openLog = options["no-logs"] ? undefined : streamFromDaemon.bind(undefined, host);
    const server = new UIServer(
      { clock: systemClock, feed, ask, openLog, describeTrace, assets: readPageAssets() },
      tls,
    );
    process.stdout.write(`${await server.start(address.host, address.port)}\n`);
    await new Promise((resolve, reject) => {
      for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, resolve);
      if (!hasKernelAccess()) return;
      import("../ui/session-end.ts")
        .then(({ sessionEnd }) => sessionEnd(systemClock))
        .then(resolve, reject);
    });
    await server.stop();
    return 0;
  },
};

function isLoopback(host: string): boolean {
  return host === "localhost" || host === "::1" || (isIP(host) === 4 && host.startsWith("127."));
}
