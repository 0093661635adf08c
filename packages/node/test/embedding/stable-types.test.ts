// The stable types are narrower than the objects behind them. These tests check the places where the two meet.
import type { EtcdSettings } from "@quorate/etcd";
import type { HttpSettings } from "@quorate/http";
import type { RedisSettings } from "@quorate/redis";
import { atEnd } from "@quorate/test-kit";
import { expect, expectTypeOf, it } from "vitest";
import {
  ConfigurationError,
  call,
  createLocalCluster,
  type EtcdServerOptions,
  type HttpServerOptions,
  openServers,
  type RedisServerOptions,
  type Replica,
  type ServerOptions,
  tryCall,
} from "../../src/index.ts";

it("each stable option of a server is a setting of that server", () => {
  expectTypeOf<keyof RedisServerOptions>().toExtend<keyof (ServerOptions & RedisSettings)>();
  expectTypeOf<keyof HttpServerOptions>().toExtend<keyof (ServerOptions & HttpSettings)>();
  expectTypeOf<keyof EtcdServerOptions>().toExtend<keyof (ServerOptions & EtcdSettings)>();
});

it("call and openServers refuse an object that only has the stable members of a replica", async () => {
  const cluster = await createLocalCluster({ replicas: 1, durability: "memory" });
  atEnd(() => cluster.close());
  const real = cluster.replica(0);
  const { epoch, explain, genesis, name, number, onCommit, onMembers, ready, role, status, stopped, close } = real;
  const copy: Replica = {
    epoch,
    explain,
    genesis,
    name,
    number,
    onCommit,
    onMembers,
    ready,
    role,
    status,
    stopped,
    close,
  };
  await expect(call(copy, "PING")).rejects.toThrow("the first argument is not a replica");
  expect(() => openServers(copy, {})).toThrow("the first argument is not a replica");
  expect(await call(real, "PING")).toBe("PONG");
});

it("a cluster refuses an entry of the option modules that is not a module", async () => {
  const starting = createLocalCluster({ modules: [{ name: "tickets", families: ["sell"] }] });
  await expect(starting).rejects.toThrow(ConfigurationError);
  await expect(starting).rejects.toThrow("entry 0 of the option modules is not a module");
});

it("a cluster says what is wrong with the option modules if an entry is undefined, or if it is no array", async () => {
  await expect(createLocalCluster({ modules: [undefined!] })).rejects.toThrow("entry 0 of the option modules is not");
  await expect(createLocalCluster({ modules: {} as never })).rejects.toThrow("the option modules is not an array");
});

it("call refuses a missing replica, a missing name and an argument that is no word, and stores nothing", async () => {
  const cluster = await createLocalCluster({ replicas: 1, durability: "memory" });
  atEnd(() => cluster.close());
  const replica = cluster.replica(0);
  for (const wrong of [undefined, null, "GET", cluster])
    await expect(call(wrong as never, "PING")).rejects.toThrow("the first argument is not a replica");
  await expect(call(replica, ["GET", "a"] as never)).rejects.toThrow("the command has no name");
  expect(() => tryCall(replica, "PING" as never)).toThrow("the command has no name");
  for (const wrong of [undefined, null, { a: 1 }, ["b"]])
    await expect(call(replica, "SET", "a", wrong as never)).rejects.toThrow("argument 2 of SET is not a string");
  expect(await call(replica, "EXISTS", "a")).toBe(0);
});
