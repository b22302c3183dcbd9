/** Turns the offload of a link's checksums on or off, without `ethtool`. */

const SET_TX_CHECKSUMS = `
import array, fcntl, socket, struct, sys
value = array.array("B", struct.pack("II", 0x17, int(sys.argv[2])))
request = struct.pack("16sP", sys.argv[1].encode(), value.buffer_info()[0]).ljust(40, b"\\0")
fcntl.ioctl(socket.socket(), 0x8946, request)
`;

/**
 * A command like `ethtool -K LINK tx on|off`. Without the offload, the kernel computes the checksums of sent packets and cuts
 * large ones into segments.
 */
export function offloadCommand(link: string, state: "on" | "off"): [string, ...string[]] {
  return ["python3", "-c", SET_TX_CHECKSUMS, link, state === "on" ? "1" : "0"];
}
