import { Redis } from "ioredis";

/** Creates an ioredis connection that never repeats a command, so that the caller sees each outcome. The caller must connect it. */
export function plainIoredis(port: number): Redis {
  const options = { lazyConnect: true, enableReadyCheck: false, disableClientInfo: true, retryStrategy: () => null };
  // RESP2 needs no handshake. Without a listener, ioredis prints each lost connection.
  return new Redis({ host: "127.0.0.1", port, protocol: 2, ...options }).on("error", () => {});
}

/** Connects ioredis with its default options. */
export const defaultIoredis = (url: string): Redis => new Redis(url);
