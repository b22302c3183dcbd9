/** Two tun links that pass packets to each other through this process, like the ends of a VPN. It runs in an agent. */
import { createReadStream, openSync, writeSync } from "node:fs";
import koffi from "../../../src/kernel/system/koffi.ts";

/** From linux/if_tun.h. */
const TUNSETIFF = 0x400454ca;
const IFF_TUN = 0x0001;
const IFF_NO_PI = 0x1000;
/** struct ifreq: the link's name, and then its flags. */
const REQUEST_BYTES = 40;
const FLAGS_AT = 16;

/** The links work in any namespace that they are moved to, until this process ends. */
export function joinTuns(one: string, other: string): void {
  const [near, far] = [openTun(one), openTun(other)];
  relay(near, far);
  relay(far, near);
}

function openTun(name: string): number {
  const fd = openSync("/dev/net/tun", "r+");
  const request = Buffer.alloc(REQUEST_BYTES);
  request.write(name);
  request.writeUInt16LE(IFF_TUN | IFF_NO_PI, FLAGS_AT);
  const ioctl = koffi.load("libc.so.6").func("int ioctl(int fd, unsigned long request, void *arg)");
  if (ioctl(fd, TUNSETIFF, request) < 0) throw new Error(`cannot make the tun link ${name}`);
  return fd;
}

function relay(from: number, to: number): void {
  createReadStream("", { fd: from }).on("data", (packet) => {
    try {
      writeSync(to, packet as Buffer);
    } catch {
      // A link that is down drops packets.
    }
  });
}
