// Checks the users of a genesis. The first commit cannot report an error, and a cluster without users would be open.

import { ConfigurationError } from "@quorate/core";
import { USER_NAME } from "./access/users.ts";
import { DEFAULT_CONFIG } from "./base/config.ts";
import { commandTable } from "./built-in.ts";
import type { Cluster } from "./cluster/members.ts";
import { membershipOf } from "./features/members/selection.ts";
import { createFirstUsers } from "./features/users/first-users.ts";
import type { Module } from "./run/module.ts";
import { openParts } from "./run/parts.ts";
import { Runner } from "./run/runner.ts";
import { STAGES } from "./stages.ts";
import { fastDigester } from "./store/digester.ts";
import { Digests } from "./store/digests.ts";
import { MemoryStore } from "./store/memory-store.ts";

const FIRST_USERS_MAX = 64;
const CACHE_BYTES = 1024 * 1024;

/**
 * Validates the initial users of a genesis, by creating them in a temporary, empty state. Throws a `ConfigurationError` if that
 * fails. The error contains no secret.
 */
export function checkFirstUsers(cluster: Cluster, modules: readonly Module[]): void {
  const { level, users } = cluster;
  if (users === undefined) return;
  if (users.length === 0 || users.length > FIRST_USERS_MAX)
    throw new ConfigurationError(`the genesis has ${users.length} users`, [`name 1 to ${FIRST_USERS_MAX}`]);
  const store = new MemoryStore();
  const digests = new Digests(store, [fastDigester, fastDigester]);
  const parts = openParts(store, digests, DEFAULT_CONFIG, CACHE_BYTES, cluster);
  const runner = new Runner({ commands: commandTable(modules, level), parts, membershipOf, stages: STAGES });
  runner.beginCommit({ index: 1, time: 0, chainDigest: "" }, 0, true);
  for (const [at, reply] of createFirstUsers(runner).entries()) {
    if (reply.kind !== "error") continue;
    const name = users[at]![0] ?? "";
    throw new ConfigurationError(`the first user ${USER_NAME.test(name) ? name : at + 1} is invalid (${reply.text})`, [
      "give the arguments of USER.SET, with hashes instead of secrets, and an administrator first",
    ]);
  }
}
