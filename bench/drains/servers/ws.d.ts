/** The used part of the library in Debian's package node-ws. */
declare module "ws" {
  interface Socket {
    on(event: "message", listener: (message: Buffer) => void): void;
    send(message: string): void;
    close(code: number): void;
  }

  export class WebSocketServer {
    constructor(options: { readonly port: number });
    on(event: "connection", listener: (socket: Socket) => void): void;
    /** Stops listening, and calls back when all connections have ended. */
    close(done: () => void): void;
  }
}
