/** Binds ports on the real host. */
import { Socket as DatagramSocket } from "node:dgram";
import { Server } from "node:net";
import type { Clock } from "../../../base/clock.ts";
import { SystemError } from "../../../base/errors.ts";
import { ANY_IPV4, type Binder, EVERYWHERE, isAddressMissing } from "./binder.ts";
import type { OpenFiles } from "./open-files.ts";
import { bindSCTP } from "./sctp-port.ts";
import { adoptTCP, bindTCP, type ProxiedConnections } from "./tcp-port.ts";
import { adoptUDP, bindUDP } from "./udp-port.ts";

export interface SystemBinderComponents {
  readonly clock: Clock;
  readonly files: OpenFiles;
  readonly proxied: ProxiedConnections;
}

export function systemBinder({ clock, files, proxied }: SystemBinderComponents): Binder {
  const udp = { clock, files };
  const bindAt: Binder["bind"] = ({ protocol, port }, address) => {
    if (protocol === "sctp") return bindSCTP(port, address);
    return protocol === "tcp" ? bindTCP(port, address, proxied) : bindUDP(port, address, udp);
  };
  return {
    async bind(request, address) {
      try {
        return await bindAt(request, address);
      } catch (error) {
        if (address !== EVERYWHERE || !isAddressMissing(error)) throw error;
        // Without IPv6 on this system, IPv4 alone is bound.
        return await bindAt(request, ANY_IPV4);
      }
    },
    adopt({ protocol, port }, socket) {
      if (protocol === "tcp" && socket instanceof Server) return adoptTCP(port, socket, proxied);
      if (protocol === "udp" && socket instanceof DatagramSocket)
        return adoptUDP(port, socket, udp);
      throw new SystemError(`the socket for port ${port}/${protocol} has the wrong type`);
    },
  };
}
