/** `weft encryption` */
import type { EncryptionAnswer } from "../../../daemon/api/weft/mesh/encryption.ts";
import { describeEncryption } from "./encryption-table.ts";
import { keyReportCommand } from "./key-report.ts";

export const encryptionCommand = keyReportCommand<EncryptionAnswer>({
  summary: "Show this node's encrypted tunnels, or change the keys of encrypted networks",
  description: [
    "Shows with which nodes this node has exchanged keys for encrypted networks. Works on every member, also without a manager.",
    "'weft encryption rotate-keys', on a manager, has all nodes make new keys. No packet is lost. Weft also does this every 12 hours.",
  ],
  examples: ["weft encryption", "weft encryption rotate-keys"],
  path: "/weft/encryption",
  rotate: "rotate-keys",
  rotated: "All nodes make new keys and use them within seconds.",
  describe: (answer) => describeEncryption(answer, Date.now()),
});
