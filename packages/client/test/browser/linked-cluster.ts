// A cluster of replica processes behind TCP proxies, which lose or change answers on request. The browser connects to the
// proxies.
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";
import { atEnd } from "@quorate/test-kit";
import { type ProcessCluster, startProcessCluster } from "@quorate/test-kit/process-cluster";

export interface LinkedClusterOptions {
  readonly replicas: number;
  readonly byzantine: number;
  /** The origins of pages that may use the API. */
  readonly origins: readonly string[];
}

export class LinkedCluster {
  readonly links: readonly Link[];
  readonly #cluster: ProcessCluster;
  readonly #killed = new Map<Link, Promise<void>>();

  private constructor(cluster: ProcessCluster, links: readonly Link[]) {
    this.#cluster = cluster;
    this.links = links;
  }

  /** Starts the replica processes and their proxies, and resolves when all replicas serve. They are stopped when the test ends. */
  static async start({ origins, ...options }: LinkedClusterOptions): Promise<LinkedCluster> {
    const flags = ["--http-origins", origins.join(",")];
    const cluster = await startProcessCluster({ ...options, durability: "os", flags });
    const links = Array.from({ length: cluster.size }, (_, index) => new Link(cluster.httpPort(index)));
    for (const link of links) {
      atEnd(() => link.close());
      await link.open();
    }
    return new LinkedCluster(cluster, links);
  }

  get urls(): string[] {
    return this.links.map(({ url }) => url);
  }

  /** Kills the replica behind the proxy `link`, and closes the proxy's port. */
  kill(link: Link): void {
    this.#killed.set(link, this.#cluster.kill(this.links.indexOf(link)));
    link.close();
  }

  /** Restarts a killed replica. Resolves when it serves. */
  async start(link: Link): Promise<void> {
    await this.#killed.get(link);
    await this.#cluster.start(this.links.indexOf(link));
    await link.open();
  }
}

/** A TCP proxy between the browser and one replica, which can drop or alter the replica's responses. */
export class Link {
  /**
   * A hook that decides whether the proxy forwards a chunk of a response. If it returns false, the proxy closes the connection
   * instead. It is not called for responses to preflight requests.
   */
  forwards: () => boolean = () => true;
  /** A hook that can alter a response: it receives a chunk, and returns the bytes to forward instead. */
  alters: (bytes: Buffer) => Buffer = (bytes) => bytes;
  #port = 0;
  readonly #target: number;
  readonly #sockets = new Set<Socket>();
  #server: Server | undefined;

  constructor(target: number) {
    this.#target = target;
  }

  get url(): string {
    return `http://127.0.0.1:${this.#port}`;
  }

  /** Starts the proxy listening, on the same port as before if it is reopened. Does nothing if it already listens. */
  async open(): Promise<void> {
    if (this.#server !== undefined) return;
    this.#server = createServer((browser) => this.#connect(browser));
    await once(this.#server.listen(this.#port, "127.0.0.1"), "listening");
    this.#port = (this.#server.address() as AddressInfo).port;
  }

  close(): void {
    this.#server?.close();
    this.#server = undefined;
    for (const socket of this.#sockets) socket.destroy();
  }

  #connect(browser: Socket): void {
    const replica = connect(this.#target, "127.0.0.1");
    let isPreflight = false;
    const end = (): void => {
      for (const socket of [browser, replica]) {
        this.#sockets.delete(socket);
        socket.destroy();
      }
    };
    for (const socket of [browser, replica]) {
      this.#sockets.add(socket);
      socket.setNoDelay(true).on("error", end).on("close", end);
    }
    browser.on("data", (bytes: Buffer) => {
      const [, method] = /^([A-Z]+) \//.exec(bytes.toString("latin1", 0, 20)) ?? [];
      // Without a method, the bytes are the body of the previous request.
      if (method !== undefined) isPreflight = method === "OPTIONS";
      replica.write(bytes);
    });
    replica.on("data", (bytes: Buffer) => {
      if (isPreflight || this.forwards()) browser.write(this.alters(bytes));
      else end();
    });
  }
}
