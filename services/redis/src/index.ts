// The Redis service.
import { addressSchema, checkNode, type Service } from "@quorate/server";
import { z } from "zod";
import { redisExtension } from "./connection/handler.ts";
import { redisModule } from "./module/index.ts";
import type { ProxyOptions, RedisProxy } from "./proxy/proxy.ts";
import type { RedisSettings } from "./server/redis-server.ts";

export { ConnectionLost, type RespAddress, RespClient, RespError, type Servers } from "./client/resp-client.ts";
export { type ForwardCounts, forward } from "./forward/forward.ts";
export { type Endpoint, ForwardError } from "./forward/sides.ts";
export { Follower, type FollowProgress } from "./import/follow.ts";
export { importFile } from "./import/import-file.ts";
export { importRedis, type RedisSource } from "./import/import-redis.ts";
export type { ImportCounts, ImportOptions } from "./import/import-writer.ts";
export { RdbFile } from "./import/rdb-file.ts";
export { type VerifyCounts, type VerifyOptions, verify } from "./import/verify.ts";
export { checkScriptStack } from "./script-stack.ts";
export { type RedisSettings, redisExtension };

/** Creates the proxy of `quorate proxy`. Its code is loaded here, because no other verb needs it. */
export async function createProxy(options: ProxyOptions): Promise<RedisProxy> {
  await checkNode();
  return new (await import("./proxy/proxy.ts")).RedisProxy(options);
}

export const redisService: Service<"redis", RedisSettings> = {
  name: "redis",
  module: redisModule,
  extension: redisExtension,
  async start({ replica }) {
    (await import("./pubsub/share-watch.ts")).shareWatchOf(replica);
  },
  server: {
    title: "Redis",
    clients: "Redis clients",
    localPort: 7_000,
    settings: [
      {
        key: "advertise",
        help: "address of this replica for Sentinel clients, if they cannot reach the address that it listens on",
        value: "HOST:PORT",
        schema: addressSchema(1),
      },
      {
        key: "maxclients",
        help: "maximum number of Redis clients of this replica",
        value: "COUNT",
        fromText: Number,
        schema: z.int({ error: "give a whole number" }).min(1, { error: "give 1 or more" }),
        default: "10000",
      },
      {
        key: "timeout",
        help: "seconds after which an idle Redis client is disconnected, unless it has subscribed; 0: never",
        value: "SECONDS",
        fromText: Number,
        schema: z.int({ error: "give a whole number of seconds" }).min(0, { error: "give 0 or more" }),
        default: "0",
      },
    ],
    async start({ settings, ...host }) {
      // Loaded here, because most verbs of the command line need no server.
      const { startRedisServer } = await import("./server/redis-server.ts");
      return await startRedisServer({ ...settings, ...host });
    },
  },
};
