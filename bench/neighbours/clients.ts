/**
 * Gives a container real flows to virtual IPs. The changing service's node does not exist, so the container has that task's
 * address too, and answers itself.
 */
import { once } from "node:events";
import { createServer, type Server, type Socket } from "node:net";
import { libc } from "../../src/kernel/system/libc.ts";
import { inNetworkNamespace } from "../../src/kernel/system/netns.ts";
import {
  AF_INET,
  SOCK_DGRAM,
  SOCK_STREAM,
  socketAddress,
} from "../../src/kernel/system/sockets.ts";
import { LabError } from "../../src/lab/errors.ts";
import { runOk } from "../../src/lab/process.ts";
import type { LocalContainer } from "../networks/view.ts";
import { CHANGING, taskAddressOf } from "./view.ts";

const PORT = 5_432;

/** Its sockets end with the process. */
export class Client {
  readonly #sandbox: string;
  readonly #server: Server;

  private constructor(sandbox: string) {
    this.#sandbox = sandbox;
    this.#server = inNetworkNamespace(sandbox, () => createServer().listen(PORT));
  }

  static async in({ namespace, sandbox, address }: LocalContainer): Promise<Client> {
    const lines = [
      `addr add ${address}/16 dev eth0`,
      `addr add ${taskAddressOf(CHANGING)}/32 dev lo`,
      "link set eth0 addrgenmode none",
      "link set eth0 up",
      "link set lo up",
    ];
    await runOk(["ip", "-n", namespace, "-batch", "-"], { stdin: lines.join("\n") });
    return new Client(sandbox);
  }

  async connect(address: string): Promise<void> {
    this.#open(SOCK_STREAM, address);
    const [accepted] = (await once(this.#server, "connection")) as [Socket];
    accepted.on("error", () => {});
  }

  sendDatagram(address: string): void {
    libc().send(this.#open(SOCK_DGRAM, address), Buffer.of(0), 0);
  }

  #open(type: number, address: string): number {
    const fd = inNetworkNamespace(this.#sandbox, () => libc().socket(AF_INET, type, 0));
    const result = libc().connect(fd, socketAddress(address, PORT));
    if (result < 0)
      throw new LabError(`${this.#sandbox} does not reach ${address}: errno ${-result}`);
    return fd;
  }
}
