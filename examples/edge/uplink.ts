// The network between the site and the centre: one proxy for each replica of the centre.
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { pipeline } from "node:stream";
import { atEnd } from "@quorate/test-kit";

export class Uplink {
  readonly #sockets = new Set<Socket>();
  #isOnline = true;

  /** Starts a proxy to the local port `target`, and returns the port of the proxy. */
  async open(target: number): Promise<number> {
    const server = createServer((socket) => {
      if (!this.#isOnline) return void socket.destroy();
      this.#sockets.add(socket);
      pipeline(socket, connect(target, "127.0.0.1"), socket, () => this.#sockets.delete(socket));
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    atEnd(() => void server.close());
    return (server.address() as AddressInfo).port;
  }

  cut(): void {
    this.#isOnline = false;
    for (const socket of this.#sockets) socket.destroy();
  }

  heal(): void {
    this.#isOnline = true;
  }
}
