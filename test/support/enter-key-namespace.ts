/** Creates the namespace of encrypted networks, and prints the error of a change in it. This needs no WireGuard. */
import { messageOf } from "../../src/base/errors.ts";
import { nftIn } from "../../src/kernel/nft/open-nft.ts";
import { openKeyKernel } from "../../src/node/datapath/encryption/key-kernel.ts";
import {
  ensureKeyNamespace,
  removeKeyNamespace,
} from "../../src/node/datapath/host/key-namespace.ts";

await ensureKeyNamespace();
const kernel = openKeyKernel(nftIn(undefined), () => 1_500);
await kernel.deleteDevice(1).catch((error: unknown) => process.stdout.write(messageOf(error)));
await removeKeyNamespace();
