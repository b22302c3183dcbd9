/** `node:dgram` on the simulated network. */
import { EventEmitter } from "node:events";
import { currentProcess } from "../world/process.ts";
import { systemError } from "./net.ts";

class Socket extends EventEmitter {
  readonly #process = currentProcess();
  #port = 0;
  #release: (() => void) | undefined;

  bind(port: number, address: string, onListening: () => void): void {
    const process = this.#process;
    this.#port = port;
    this.#release = process.world.network.bind(process, `udp ${port}`, this);
    if (this.#release !== undefined) process.post(0, onListening);
    else process.post(0, () => this.emit("error", systemError("bind", "EADDRINUSE", address)));
  }

  send(bytes: Uint8Array, port: number, address: string): void {
    const { host, world, isAlive } = this.#process;
    const to = world.network.hostAt(address, host);
    if (to === undefined || !isAlive) return;
    const sender = { address: to === host ? address : host.address, port: this.#port };
    const message = Buffer.from(bytes);
    world.network.send(host, to, () => {
      const socket = world.network.boundAt(to, `udp ${port}`);
      if (socket instanceof Socket) socket.#receive(message, sender);
    });
  }

  #receive(message: Buffer, sender: unknown): void {
    this.#process.post(0, () => this.#release && this.emit("message", message, sender));
  }

  close(onClose: () => void): void {
    this.#release?.();
    this.#release = undefined;
    this.#process.post(0, onClose);
  }

  unref = (): this => this;
}

export function createSocket(): Socket {
  return new Socket();
}
