// The parts of the kernel that the built-in features use. None of them knows a feature, and none writes a record that no owner pays for.

import { LEVEL_MAX } from "@quorate/core";
import { Guard } from "../access/guard.ts";
import { Owners } from "../access/owners.ts";
import { StepLimits } from "../access/step-limits.ts";
import { Users } from "../access/users.ts";
import { Budget } from "../accounts/budget.ts";
import { Deadlines } from "../accounts/deadlines.ts";
import { LimitedBatch } from "../accounts/limited-batch.ts";
import { type Meta, unpackMeta } from "../accounts/meta.ts";
import { Suspensions } from "../accounts/suspensions.ts";
import { Tenants } from "../accounts/tenants.ts";
import { UsageTable } from "../accounts/usage.ts";
import type { Message } from "../base/command.ts";
import type { MachineConfig } from "../base/config.ts";
import { META_KEY } from "../base/layout.ts";
import { Levels } from "../cluster/levels.ts";
import { type Cluster, Members, SOLO_CLUSTER, UNNAMED_COUNTS } from "../cluster/members.ts";
import { RateLimits } from "../cluster/rate-limits.ts";
import { ChangeLog } from "../keys/change-log.ts";
import { Databases } from "../keys/databases.ts";
import { DerivedIndexes } from "../keys/derived-indexes.ts";
import { Effects } from "../keys/effects.ts";
import { Flusher } from "../keys/flusher.ts";
import { Garbage } from "../keys/garbage.ts";
import { Headers, type KeyHeaders } from "../keys/headers.ts";
import { Keyspace } from "../keys/keyspace.ts";
import { Savepoints } from "../keys/savepoints.ts";
import type { Batch } from "../store/batch.ts";
import type { Digests } from "../store/digests.ts";
import { RecordCache } from "../store/record-cache.ts";
import type { Store } from "../store/store.ts";

/** Which hash functions the digests use. It is constant, because the machine opens the state again when it changes. */
export type DigestScheme = Pick<Digests, "digester" | "isMoving">;

export interface KernelParts {
  readonly config: MachineConfig;
  readonly digests: DigestScheme;

  readonly budget: Budget;
  readonly meta: Meta;
  readonly deadlines: Deadlines;
  readonly suspensions: Suspensions;
  readonly tenants: Tenants;
  readonly usage: Pick<UsageTable, "ofKind" | "ofPool" | "ofTenant" | "totalBytes">;

  readonly members: Members;
  readonly levels: Levels;
  readonly rateLimits: RateLimits;

  readonly users: Users;
  readonly guard: Guard;
  readonly owners: Owners;
  readonly stepLimits: StepLimits;

  readonly keys: Keyspace;
  readonly headers: KeyHeaders;
  readonly databases: Databases;
  readonly log: ChangeLog;
  readonly derivedIndexes: DerivedIndexes;
  readonly garbage: Garbage;
  readonly savepoints: Savepoints;
  readonly effects: Effects;
}

/** The parts on which a `Runner` works. Commits and queries each have their own. */
export interface Parts extends KernelParts {
  readonly batch: Batch;
  readonly usage: UsageTable;
  /** The messages that this commit has published, for subscribers. */
  readonly messages: Message[];
}

/** The parts of the commits, which also write to the store. */
export interface OpenParts extends Parts {
  readonly cache: RecordCache;
  readonly digests: Digests;
  readonly headers: Headers;
  readonly flusher: Flusher;
}

/**
 * The cache for large records has room for the bytes that one commit may read, plus this fraction of them. The extra room is for
 * large records that are read without a charge, such as a user with many rules. Without it, they could evict records that the
 * commit has already paid for. The commit may read those again for free, and each such read would then go to the store.
 */
const UNCOUNTED_SHARE = 1 / 8;

/** Creates the parts of the commits on top of a store. `cacheBytes` limits the memory for caching the store's records. */
export function openParts(
  store: Store,
  digests: Digests,
  config: MachineConfig,
  cacheBytes: number,
  cluster?: Cluster,
): OpenParts {
  const cache = new RecordCache(store, cacheBytes / 4, (1 + UNCOUNTED_SHARE) * config.readBytesPerCommit);
  const budget = new Budget(config);
  const batch = new LimitedBatch(cache, budget);
  const meta = unpackMeta(store.get(META_KEY));
  const headers = new Headers(batch, digests, budget, meta.keyspace, (cacheBytes * 3) / 4, config.keyBytesMax);
  const base = { batch, budget, config, digests, headers, meta };
  const parts = partsOver(base, cluster);
  parts.deadlines.load();
  return { ...parts, cache, digests, headers, flusher: new Flusher({ ...base, cache, store }) };
}

/** Creates the parts that are the same for commits and queries, on top of those that differ. */
export function partsOver(
  base: Pick<Parts, "batch" | "budget" | "config" | "digests" | "headers" | "meta">,
  cluster: Cluster = SOLO_CLUSTER,
): Parts {
  const { batch, budget, config, meta } = base;
  const suspensions = new Suspensions(batch, meta);
  const deadlines = new Deadlines(batch, meta, suspensions);
  const usage = new UsageTable(batch);
  const tenants = new Tenants(batch, meta, usage);
  const accounts = { ...base, suspensions, deadlines, usage, tenants };

  const members = new Members(batch, cluster);
  const levels = new Levels(batch, { level: cluster.level ?? LEVEL_MAX, counts: cluster.counts ?? UNNAMED_COUNTS });
  const rateLimits = new RateLimits({ batch, config, members, meta });

  const users = new Users(batch);
  const guard = new Guard({ batch, members, users });
  const owners = new Owners(users, guard);
  const stepLimits = new StepLimits({ rateLimits, config, members, meta, users });

  const log = new ChangeLog(batch, budget, meta, config);
  const garbage: Garbage = new Garbage(batch, budget, meta, usage, (...header) => keys.releaseFlushed(...header));
  const derivedIndexes = new DerivedIndexes({ ...accounts, garbage, stepLimits });
  const messages: Message[] = [];
  const effects = new Effects({ ...accounts, derivedIndexes, log, messages });
  const data = { ...accounts, log, garbage, derivedIndexes, messages, effects };
  const keys = new Keyspace(data);
  const databases = new Databases({ ...data, keys });
  const savepoints = new Savepoints(data);
  return {
    ...data,
    members,
    levels,
    rateLimits,
    users,
    guard,
    owners,
    stepLimits,
    keys,
    databases,
    savepoints,
  };
}
