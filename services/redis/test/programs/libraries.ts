// Redis libraries behind a common interface, with their default settings as far as possible.
import { createKeyv } from "@keyv/redis";
import { RedisStore } from "connect-redis";
import { Cookie } from "express-session";
import { Redis } from "ioredis";
import { createClient } from "redis";
import { createStorage } from "unstorage";
import redisDriver from "unstorage/drivers/redis";
import type { Program, Session } from "./load.ts";

const HOST = "127.0.0.1";

/**
 * A listener for `error` events that does nothing. Libraries emit lost connections as such events, which crash the process if
 * there is no listener.
 */
const ignore = (): void => {};

const ioredis: Program = {
  name: "ioredis",
  resends: true,
  async open(port): Promise<Session> {
    const redis = new Redis({ port, host: HOST });
    redis.on("error", ignore);
    return {
      async write(key, value) {
        await redis.set(key, value);
      },
      read: (key) => redis.get(key),
      increment: (key) => redis.incr(key),
      close: () => redis.quit(),
    };
  },
};

const nodeRedis = (RESP: 2 | 3): Program => ({
  name: RESP === 3 ? "redis (RESP3)" : "redis (RESP2)",
  resends: false,
  async open(port): Promise<Session> {
    const client = await createClient({ url: `redis://${HOST}:${port}`, RESP })
      .on("error", ignore)
      .connect();
    return {
      async write(key, value) {
        await client.set(key, value);
      },
      read: (key) => client.get(key),
      increment: (key) => client.incr(key),
      close: () => client.close(),
    };
  },
});

const connectRedis: Program = {
  name: "connect-redis",
  resends: false,
  async open(port): Promise<Session> {
    const client = await createClient({ url: `redis://${HOST}:${port}` })
      .on("error", ignore)
      .connect();
    const store = new RedisStore({ client });
    return {
      async write(key, value) {
        await store.set(key, sessionOf(value));
      },
      async read(key) {
        const found = (await store.get(key)) as { readonly note?: string } | null;
        return found?.note ?? null;
      },
      close: () => client.close(),
    };
  },
};

const sessionOf = (note: string) => ({ note, cookie: new Cookie() });

const keyv: Program = {
  name: "@keyv/redis",
  resends: false,
  async open(port): Promise<Session> {
    const store = createKeyv(`redis://${HOST}:${port}`);
    // Without a listener, a lost connection ends the process. With one, a failed read returns undefined, as for a missing key.
    let lastError: unknown;
    store.on("error", (error: unknown) => {
      lastError = error;
    });
    async function orThrow<T>(call: () => Promise<T>, fallback: T): Promise<T> {
      const before = lastError;
      const result = await call();
      if (result === fallback && lastError !== before) throw lastError;
      return result;
    }
    return {
      async write(key, value) {
        if (!(await orThrow(() => store.set(key, value), false))) throw new Error("NOTSET keyv answered false");
      },
      read: async (key) => (await orThrow(() => store.get<string>(key), undefined)) ?? null,
      close: () => store.disconnect(),
    };
  },
};

const unstorage: Program = {
  name: "unstorage",
  resends: true,
  async open(port): Promise<Session> {
    const driver = redisDriver({ url: `redis://${HOST}:${port}` });
    driver.getInstance?.().on("error", ignore);
    const storage = createStorage({ driver });
    return {
      write: (key, value) => storage.setItem(key, value),
      read: (key) => storage.getItem<string>(key),
      close: () => storage.dispose(),
    };
  },
};

export const LIBRARIES: readonly Program[] = [ioredis, nodeRedis(2), nodeRedis(3), connectRedis, keyv, unstorage];
