// A proxy that loses one reply: it closes the connection after the replica applied the command and before the client gets
// the reply. This shows which clients send a command again.
import { connect, createServer, type Server, type Socket } from "node:net";

export class LossyProxy {
  readonly port: number;
  readonly #server: Server;
  readonly #sockets = new Set<Socket>();

  private constructor(server: Server, port: number) {
    this.#server = server;
    this.port = port;
  }

  /** Starts a proxy to the port `target` that drops the reply to the first command which matches `command`. */
  static async open(target: number, command: RegExp): Promise<LossyProxy> {
    let isArmed = true;
    const server = createServer((client) => {
      const replica = connect({ port: target, host: "127.0.0.1" });
      for (const socket of [client, replica]) proxy.#track(socket);
      let isLost = false;
      client.on("data", (bytes) => {
        if (isArmed && command.test(bytes.toString("latin1"))) {
          isArmed = false;
          isLost = true;
        }
        replica.write(bytes);
      });
      replica.on("data", (bytes) => {
        if (isLost) client.destroy();
        else client.write(bytes);
      });
      client.on("close", () => replica.destroy());
      replica.on("close", () => client.destroy());
    });
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
    const address = server.address();
    const proxy = new LossyProxy(server, typeof address === "object" ? address!.port : 0);
    return proxy;
  }

  async close(): Promise<void> {
    const closed = new Promise((resolve) => this.#server.close(resolve));
    for (const socket of this.#sockets) socket.destroy();
    await closed;
  }

  #track(socket: Socket): void {
    this.#sockets.add(socket);
    socket.on("error", () => {});
    socket.on("close", () => this.#sockets.delete(socket));
  }
}
