// The `quorate` command of an imagined next release; bundle-next-build.ts bundles it with a higher `LEVEL_MAX`. From that level on:
//
// - `SET` stores its value behind a version byte, and replies `STORED`. `GET` reads both formats.
// - `GET` has the option `LENGTH`.
// - The command `GREET` exists.
//
// At all levels it counts like patch-build.ts.

import { LEVEL_MAX } from "@quorate/core";
import { bulk, type CommandDefinition, type CommandFamily, integer, simple } from "@quorate/machine";
import { redisModule } from "@quorate/redis/module";

const VERSION = "\x02";
const before = new Map(redisModule.families.flatMap(({ commands }) => commands.map((each) => [each.name, each])));
const set = before.get("SET")!;
const get = before.get("GET")!;
const ping = before.get("PING")!;

const commands: readonly CommandDefinition[] = [
  {
    ...set,
    since: LEVEL_MAX,
    run(context, [key = "", value = "", ...options]) {
      set.run(context, [key, VERSION + value, ...options]);
      return simple("STORED");
    },
  },
  {
    ...get,
    since: LEVEL_MAX,
    arity: -2,
    run(context, [key = "", option]) {
      const stored = get.run(context, [key]);
      if (stored.kind !== "bulk") return stored;
      const value = stored.value.startsWith(VERSION) ? stored.value.slice(1) : stored.value;
      return option === "LENGTH" ? integer(value.length) : bulk(value);
    },
  },
  { ...ping, name: "GREET", since: LEVEL_MAX, arity: 2, run: (_, [name]) => bulk(`hello ${name}`) },
];

(redisModule.families as CommandFamily[]).push({ name: "next", title: "Next", commands });
await import("./patch-build.ts");
