export { type ImportCounts, importRedis } from "./import/import-redis.ts";
export { ConnectionLost, type RespAddress, RespError } from "./import/resp-client.ts";
export { type RedisServerOptions, startRedisServer } from "./server/redis-server.ts";
