// ioredis uses the shared keys.
import { plainIoredis } from "../../../../../services/redis/test/programs/plain-ioredis.ts";
import { Failure } from "../failure.ts";
import type { Soak, Workload } from "../soak.ts";
import { PROGRAMS } from "../users.ts";
import { asCommands, type Interface, readAll, useKeys } from "./shared-keys.ts";

/** Matches the error codes for which docs/redis.md promises that the command was not applied. */
const REFUSAL = /^(NOQUORUM|OVERLOADED|REJECTED|LOADING|NOAUTH|NOPERM|WRONGPASS)$/;

function translate({ message, name }: Error): never {
  const code = name === "ReplyError" ? message.replace(/^TRYAGAIN /, "").split(" ")[0]! : "CONNECTION";
  throw new Failure(REFUSAL.test(code) ? "fail" : "info", code, message);
}

export const REDIS: Interface = {
  name: "Redis",
  kinds: ["register", "list"],
  async open({ name: place, redisPort }) {
    const client = plainIoredis(redisPort);
    const close = (): void => client.disconnect();
    await client
      .connect()
      .then(() => client.auth(PROGRAMS.token))
      .catch((error: Error) => {
        close();
        translate(error);
      });
    return { place, send: asCommands(([name, ...args]) => client.call(name, ...args).catch(translate)), close };
  },
};

export const redis = (soak: Soak): Workload => ({
  ...useKeys(soak, REDIS),
  check: (endpoint) => readAll(soak, REDIS, endpoint),
});
