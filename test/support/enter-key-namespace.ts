/** Creates the namespace of encrypted networks, and prints the error of a change in it. This needs no WireGuard. */
import { messageOf } from "../../src/base/errors.ts";
import { spawnedNft } from "../../src/kernel/nft/open-nft.ts";
import { runTool } from "../../src/kernel/system/run.ts";
import { openKeyKernel } from "../../src/node/datapath/encryption/key-kernel.ts";
import {
  ensureKeyNamespace,
  removeKeyNamespace,
} from "../../src/node/datapath/encryption/key-namespace.ts";

await ensureKeyNamespace(runTool);
const kernel = openKeyKernel({ nft: spawnedNft(runTool), run: runTool });
await kernel.deleteDevice(1).catch((error: unknown) => process.stdout.write(messageOf(error)));
await removeKeyNamespace(runTool);
