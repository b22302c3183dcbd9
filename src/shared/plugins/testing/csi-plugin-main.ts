/** The fake CSI plugin as a program, for a managed plugin of the Docker Engine. Its volumes are in /storage. */
import { execFile } from "node:child_process";
import { mkdir } from "node:fs/promises";
import { hostname } from "node:os";
import { promisify } from "node:util";
import { defined } from "../../../base/data/defined.ts";
import { FakeCSIPlugin } from "./fake-csi-plugin.ts";

const run = promisify(execFile);

const [nodeID = hostname(), zone] = process.argv.slice(2);

await FakeCSIPlugin.listen({
  socketPath: "/run/docker/plugins/csi.sock",
  storage: "/storage",
  nodeID,
  ...defined({ topology: zone === undefined ? undefined : { zone } }),
  mount: async (source, target) => {
    await mkdir(target, { recursive: true });
    const isMounted = await run("mountpoint", ["--quiet", target]).then(
      () => true,
      () => false,
    );
    if (!isMounted) await run("mount", ["--bind", source, target]);
  },
  unmount: async (target) => {
    await run("umount", [target]);
  },
});
