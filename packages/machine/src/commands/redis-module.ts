// The commands of Redis in the state machine. They keep their data in the keys of the kernel, which locks, transactions and
// watches also use. So this module has no records, and every replica loads it.
import type { Module } from "../modules/module.ts";
import { bitCommands } from "./bits.ts";
import { blockingListCommands, blockingSortedSetCommands } from "./blocking.ts";
import { connectionCommands } from "./connection.ts";
import { geoCommands } from "./geo.ts";
import { hashCommands } from "./hashes.ts";
import { hyperLogLogCommands } from "./hyperloglog.ts";
import { keyCommands } from "./keys.ts";
import { listCommands } from "./lists.ts";
import { messageCommands } from "./messages.ts";
import { scriptCommands } from "./scripts.ts";
import { setCommands } from "./sets.ts";
import { streamCommands } from "./streams.ts";
import { stringCommands } from "./strings.ts";
import { sortedSetCommands } from "./zsets.ts";

export const redisModule: Module = {
  name: "redis",
  families: [
    keyCommands,
    stringCommands,
    bitCommands,
    { ...listCommands, commands: [...listCommands.commands, ...blockingListCommands] },
    hashCommands,
    setCommands,
    { ...sortedSetCommands, commands: [...sortedSetCommands.commands, ...blockingSortedSetCommands] },
    messageCommands,
    streamCommands,
    geoCommands,
    hyperLogLogCommands,
    scriptCommands,
    connectionCommands,
  ],
};
