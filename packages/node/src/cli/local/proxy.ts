// The proxy of a local cluster. It runs in the process of `quorate local`.
import { createProxy } from "@quorate/redis";
import { printAddress, SILENT } from "@quorate/server";
import type { LocalClusterFiles } from "./cluster-files.ts";

export const PROXY_PORT = 6380;

export interface LocalProxy {
  readonly url: string;
  close(): Promise<void>;
}

export async function startLocalProxy({ members, portOffset = 0 }: LocalClusterFiles): Promise<LocalProxy> {
  const addresses = members.map(({ servers }) => servers["redis"]!);
  const host = "127.0.0.1";
  // The replicas stop first, so no command can finish afterwards.
  const proxy = await createProxy({ addresses, tls: false, logger: SILENT, limits: { drainMs: 0 } });
  const port = await proxy.listen({ host, port: PROXY_PORT + portOffset }).catch(() => proxy.listen({ host, port: 0 }));
  return { url: `redis://${printAddress({ host, port })}`, close: () => proxy.close() };
}
