/** Turns a link's offloads on or off, without `ethtool`. */

const SET_FEATURE = `
import array, fcntl, socket, struct, sys
value = array.array("B", struct.pack("II", int(sys.argv[2]), int(sys.argv[3])))
request = struct.pack("16sP", sys.argv[1].encode(), value.buffer_info()[0]).ljust(40, b"\\0")
fcntl.ioctl(socket.socket(), 0x8946, request)
`;

/** ETHTOOL_STXCSUM and ETHTOOL_SGRO. */
const FEATURES = { tx: 0x17, gro: 0x2c } as const;

/**
 * A command like `ethtool -K LINK FEATURE on|off`. Without `tx`, the kernel computes the checksums of sent packets and cuts
 * large ones into segments. With `gro`, it combines arriving segments.
 */
export function offloadCommand(
  link: string,
  feature: keyof typeof FEATURES,
  isOn: boolean,
): [string, ...string[]] {
  return ["python3", "-c", SET_FEATURE, link, `${FEATURES[feature]}`, isOn ? "1" : "0"];
}
