/** A host's CSI plugin, which the product's real client calls over the simulated gRPC. */
import { toJsonString } from "@bufbuild/protobuf";
import { CreateVolumeRequestSchema } from "../../../../src/shared/plugins/gen/csi_pb.ts";
import { type Plugins, pluginNotFound } from "../../../../src/shared/plugins/plugins.ts";
import { FakeCSIPlugin } from "../../../../src/shared/plugins/testing/fake-csi-plugin.ts";
import type { Host } from "../world/host.ts";

export const STORAGE_DRIVER = "disks";
/** The plugin as the Engine lists it. */
export const STORAGE_PLUGINS = ["csicontroller", "csinode"].map((type) => ({
  type,
  name: STORAGE_DRIVER,
}));

const SOCKET = "/run/csi.sock";

export const plugins: Plugins = {
  find: (name) => Promise.reject(pluginNotFound(name)),
  locate: async () => ({ socketPath: SOCKET, hostPath: (path) => `/run/csi${path}` }),
};

export async function serveStorage(host: Host): Promise<void> {
  const mount = () => host.world.sleep(50);
  const init = { socketPath: SOCKET, storage: "/run/storage", nodeID: host.name };
  await FakeCSIPlugin.listen({
    ...init,
    mount,
    unmount: mount,
    onCreate: (request) =>
      host.world.history.note(
        host.name,
        `CreateVolume ${toJsonString(CreateVolumeRequestSchema, request)}`,
      ),
  });
}
