/** Creates the namespace of encrypted networks, and prints the error of a change in it. This needs no WireGuard. */
import { messageOf } from "../../src/base/errors.ts";
import { openKeyKernel } from "../../src/datapath/encryption/key-kernel.ts";
import {
  ensureKeyNamespace,
  removeKeyNamespace,
} from "../../src/datapath/encryption/key-namespace.ts";
import { spawnedNft } from "../../src/datapath/nft/open-nft.ts";
import { runTool } from "../../src/datapath/run.ts";

await ensureKeyNamespace(runTool);
const kernel = openKeyKernel({ nft: spawnedNft(runTool), run: runTool });
await kernel.deleteDevice(1).catch((error: unknown) => process.stdout.write(messageOf(error)));
await removeKeyNamespace(runTool);
