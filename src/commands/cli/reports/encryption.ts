/** `weft encryption` */
import type { EncryptionAnswer } from "../../../daemon/api/weft/mesh/encryption.ts";
import { describeEncryption } from "./encryption-table.ts";
import { keyReportCommand } from "./key-report.ts";

export const encryptionCommand = keyReportCommand<EncryptionAnswer>({
  summary: "Show or switch on the encryption between nodes, or change its keys",
  description: [
    "Shows with which nodes this node has exchanged keys for encrypted networks. Works on every member, also without a manager. A manager also lists the encrypted and the unencrypted networks.",
    "'weft encryption on', on a manager, encrypts each overlay network that is created afterwards, unless it has the option encrypted=false. It also encrypts the ingress network, unless that or an overlay network is in use. It then prints the remaining steps. After 'weft encryption off', only new networks with the option encrypted are encrypted. Existing networks stay as they are, except for the ingress network of a cluster that is still unused. 'docker swarm init' turns the encryption on if the node has a public address.",
    "'weft encryption rotate-keys', on a manager, has all nodes make new keys. No packet is lost. Weft also does this every 12 hours.",
  ],
  examples: ["weft encryption", "weft encryption on", "weft encryption rotate-keys"],
  path: "/weft/encryption",
  switches: ["on", "off"],
  rotate: "rotate-keys",
  rotated: "All nodes make new keys and use them within seconds.",
  describe: (answer) => describeEncryption(answer, Date.now()),
});
