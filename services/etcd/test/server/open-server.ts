import { createMetrics } from "@quorate/replica/open";
import { call, type ServerHost } from "@quorate/server";
import { atEnd } from "@quorate/test-kit";
import { testHost } from "@quorate/test-kit/host";
import { createSoloReplica, type SoloOptions } from "@quorate/test-kit/solo-replica";
import { etcdModule } from "../../src/module/index.ts";
import { type EtcdSettings, startEtcdServer } from "../../src/server/etcd-server.ts";
import { TestClient } from "../client.ts";

type Options = EtcdSettings &
  Partial<Pick<ServerHost, "tls">> &
  Pick<SoloOptions, "config"> & { readonly clientMemoryBytes?: number };

/** The options of a client that leaves the server's header table empty. While such a client is idle, its memory is exactly 0. */
export const WITHOUT_TABLE = { maxDeflateDynamicTableSize: 0 };

/**
 * Starts an etcd server on one in-memory replica, and connects one client. Both close when the test ends, and the test fails if
 * the server has logged an error.
 */
export async function openServer({ config = {}, tls, clientMemoryBytes, ...settings }: Options = {}) {
  const replica = createSoloReplica({ modules: [etcdModule], config });
  replica.connections.gate.limitMemory(clientMemoryBytes);
  const { instruments } = createMetrics();
  const host = testHost(replica, { instruments, tls });
  const errors: unknown[] = [];
  const server = await startEtcdServer({
    ...host,
    ...settings,
    logger: { ...host.logger, error: (facts) => errors.push(facts) },
  });
  atEnd(async () => {
    await server.close();
    await replica.close();
    if (errors.length > 0) throw new Error(JSON.stringify(errors));
  });
  const url = `${tls === undefined ? "http" : "https"}://${server.address}`;
  return {
    replica,
    server,
    url,
    client: await TestClient.connect(url, { tls: tls && { ca: tls.ca } }, WITHOUT_TABLE),
    run: (words: readonly string[] | string) =>
      call(replica, ...((typeof words === "string" ? words.split(" ") : words) as [string, ...string[]])),
    metric: async (name: string) =>
      Number(new RegExp(`^quorate_(?:etcd_)?${name} (.*)`, "m").exec((await instruments.scrape()).text)?.[1]),
  };
}
