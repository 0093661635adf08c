// Prints the figures of docs/performance.md as Markdown tables. `--out FILE` also writes them as JSON.
//
//   npm run bench                      latency in message delays
//   npm run bench -- regions           latency of five simulated members on four continents, compared with a leader
//   npm run bench -- counts            calls, bytes, frames, syncs, signatures and hashes of a command; rewrites
//                                      counts/counts.json
//   npm run bench -- plain keys        several benchmarks in one run
//   npm run bench -- plain             SET, GET, INCR, HSET and LPUSH, in memory and on LMDB
//   npm run bench -- machine           commands in memory, up to a million keys (`machine 10000`: up to 10,000)
//   npm run bench -- counters          CPU time of the state machine with and without the counters of its modules
//   npm run bench -- longest           the commits that take longest, in memory
//   npm run bench -- keys              commands on LMDB, up to ten million keys
//   npm run bench -- search            queries of 100,000 texts compared with MiniSearch, vectors, and writes outside of an index
//   npm run bench -- feeds             writes with and without a feed, and the rate of a connector between two clusters
//   npm run bench -- storage           the block log
//   npm run bench -- evm               transactions compared with EthereumJS, and the time of a step in the slowest contracts
//   npm run bench -- compare           writes and reads compared with etcd, three runs (`compare 1`: one run)
//   npm run bench -- writes            only the writes of 1 and 64 connections
//   npm run bench -- slow-syncs        those writes if each sync takes 2 ms longer (`slow-syncs 5`: 5 ms); needs strace
//   npm run bench -- disk              bytes, operations and write calls for a write to a random key, compared with etcd, with
//                                      a million keys (`disk 200000`: 200,000)
//   npm run bench -- etcd              the etcd API compared with etcd: rates, and the pause after a kill, five runs; needs Go
//   npm run bench -- etcd-large        the longest write during a long list, a revocation, a deletion and a compaction, five runs
//   npm run bench -- jobs              jobs of BullMQ, and SET, compared with a Redis server, three runs
//   npm run bench -- files             small synced files in JuiceFS compared with a Redis server, three runs
//   npm run bench -- large             writes of 100 KiB; commands on 1,600 MiB in values of 8 MiB, compared with Redis
//                                      (`large 32`: 32 MiB)
//   npm run bench -- medium            only the writes of 100 KiB
//   npm run bench -- version PATH      small and large commands compared with another version; PATH is its bundled command
//   npm run bench -- permissions       writes of a user with key patterns, and of a tenant, compared with a cluster without users
//   npm run bench -- proxy             writes through quorate proxy compared with HAProxy and with direct ones, and the pauses
//                                      of a client whose replica fails, three runs
//   npm run bench -- byzantine         writes with and without Byzantine tolerance, three runs
//   npm run bench -- validators        writes of 4 to 30 Byzantine-tolerant replicas (`validators 10`: up to 10)
//   npm run bench -- round-cost        signature checks and bytes of a round, for 4 to 100 simulated members
//                                      (`round-cost 30`: up to 30)
//   npm run bench -- flood             writes of three members in signed-command mode while the fourth one floods, three runs
//   npm run bench -- encryption        writes with and without encryption at rest, five pairs of runs (`encryption 1`: one pair)
//   npm run bench -- archive           writes with and without the archive of commits, its size and its replay, five pairs of runs
//   npm run bench -- ledger            ERC-20 transfers and swaps compared with SET, geth and CometBFT, also with a killed
//                                      replica; a bridge
//   npm run bench -- five              writes of five replicas compared with three, three runs
//   npm run bench -- killed            writes of three replicas before and after one is killed, three runs
//   npm run bench -- votes             CPU time of a ballot compared with that of a SET, three runs
//   npm run bench -- failover          pauses of a real cluster during faults, five runs (`failover 1`: one run)
//   npm run bench -- failover-peer     the same for etcd, if it is installed
//   npm run bench -- pauses            the same for three replicas instead of five
//   npm run bench -- background        the longest write during expiry, eviction, a backup and more, five runs
//                                      (`background 1 PATH`: another version)
//   npm run bench -- members           pauses of changes of the members while 64 connections write, three runs
//   npm run bench -- start             starts of a replica with 20 MiB and with 2 GiB of state (`start 200`: 200 MiB)
//   npm run bench -- lost-disk         a member copies 2 GiB of state after it lost its disk (`lost-disk 200`: 200 MiB)
//   npm run bench -- size              writes, restarts, a backup, a replacement and a restore with 5 GB
//                                      (`size 100000 500`: keys, bytes)
//   npm run bench -- endurance         CPU, memory and disk during an hour of load (`endurance 10`: ten minutes)
import { existsSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { type Findings, writeExperiment } from "../packages/sim/src/cli/experiment.ts";
import { benchBackground } from "./cluster/background.ts";
import { benchEndurance } from "./cluster/endurance.ts";
import { benchFailover, benchPauses, benchPeer } from "./cluster/failover.ts";
import { benchFlood } from "./cluster/flood.ts";
import { benchLostDisk } from "./cluster/lost-disk.ts";
import { benchMemberChanges } from "./cluster/member-changes.ts";
import { benchSize } from "./cluster/size.ts";
import { benchStart } from "./cluster/start.ts";
import { benchVotes } from "./cluster/votes.ts";
import { benchArchive } from "./compare/archive.ts";
import { benchByzantine, benchFive, benchKilled, benchValidators } from "./compare/committees.ts";
import { benchCompare, WRITES } from "./compare/compare.ts";
import { benchDisk } from "./compare/disk.ts";
import { benchEncryption } from "./compare/encryption.ts";
import { benchFeeds } from "./compare/feeds.ts";
import { benchJobs } from "./compare/jobs.ts";
import { benchLargeValues } from "./compare/large-values.ts";
import { benchMediumValues } from "./compare/medium-values.ts";
import { benchPermissions } from "./compare/permissions.ts";
import { benchProxy } from "./compare/proxy.ts";
import { benchVersions } from "./compare/versions.ts";
import { benchCounts } from "./counts/counts.ts";
import { benchLatency, SEED } from "./latency.ts";
import { benchKeySpace } from "./micro/key-space.ts";
import { benchCollections, benchKeys, benchLongest, benchMap } from "./micro/machine.ts";
import { benchPlainCommands } from "./micro/plain-commands.ts";
import { benchStorage } from "./micro/storage.ts";
import { benchRegions } from "./regions.ts";
import { benchRoundCost } from "./round-cost.ts";
import { printTable } from "./tables.ts";

const MILLION = 1_000_000;
const FAILOVER_RUNS = 5;
const COMPARE_RUNS = 3;
const ENCRYPTION_PAIRS = 5;
const ARCHIVE_PAIRS = 5;
const SYNC_DELAY_MS = 2;
const HOUR_MIN = 60;
const LARGE_MIB = 2048;
const VALUE_MIB = 8;
const SIZE_VALUE_BYTES = 500;
const LONGEST_ENTRIES = 100_000;

const committeesUpTo = (most: number): readonly number[] => [4, 10, 19, 30, 43, 100].filter((size) => size <= most);

type Result = readonly object[] | Findings;
const several = (tables: Findings["tables"]): Findings => ({ tables, notes: [] });

const sections: Readonly<
  Record<string, (argument: string | undefined, second: string | undefined) => Promise<Result> | Result>
> = {
  latency: () => benchLatency(),
  regions: () => benchRegions(),
  counts: () => benchCounts(),
  plain: () => benchPlainCommands(),
  machine: (keys) => {
    const most = keys === undefined ? MILLION : Number(keys);
    const sizes = [1000, 10_000, 100_000, MILLION].filter((size) => size <= most);
    return several({ keys: benchKeys(sizes), map: benchMap(sizes), collections: benchCollections(sizes) });
  },
  counters: async () => (await import("./micro/counters.ts")).benchCounters(),
  longest: () => benchLongest(LONGEST_ENTRIES),
  keys: (keys) => {
    const most = keys === undefined ? 10 * MILLION : Number(keys);
    return benchKeySpace([1000, 10_000, 100_000, MILLION, 10 * MILLION].filter((size) => size <= most));
  },
  search: async (texts) => (await import("./micro/search.ts")).benchSearch(Number(texts ?? 100_000)),
  feeds: () => benchFeeds(),
  files: async (runs) => (await import("./compare/files.ts")).benchFiles(Number(runs ?? COMPARE_RUNS)),
  storage: () => benchStorage(),
  evm: async () => {
    const { benchExecution, benchSteps } = await import("../packages/evm/test/programs/bench.ts");
    return several({ execution: await benchExecution(), steps: benchSteps() });
  },
  compare: (runs) => benchCompare(runs === undefined ? COMPARE_RUNS : Number(runs)),
  writes: (runs) => benchCompare(Number(runs ?? COMPARE_RUNS), WRITES),
  "slow-syncs": (ms) => benchCompare(COMPARE_RUNS, WRITES, Number(ms ?? SYNC_DELAY_MS)),
  disk: (keys) => benchDisk(Number(keys ?? MILLION)),
  etcd: async (runs) => (await import("./compare/etcd-api.ts")).benchEtcdApi(Number(runs ?? FAILOVER_RUNS)),
  "etcd-large": async (runs) =>
    (await import("./compare/etcd-api.ts")).benchEtcdLargeWork(Number(runs ?? FAILOVER_RUNS)),
  jobs: (runs) => benchJobs(runs === undefined ? COMPARE_RUNS : Number(runs)),
  large: async (mib) =>
    several({ medium: await benchMediumValues(), large: await benchLargeValues(Number(mib ?? VALUE_MIB)) }),
  medium: () => benchMediumValues(),
  version: (otherEntry) => benchVersions(otherEntry),
  permissions: () => benchPermissions(),
  proxy: (runs) => benchProxy(Number(runs ?? COMPARE_RUNS)),
  byzantine: (runs) => benchByzantine(Number(runs ?? COMPARE_RUNS)),
  validators: (most = "30") => benchValidators(committeesUpTo(Number(most)), COMPARE_RUNS),
  "round-cost": (most = "100") => benchRoundCost(committeesUpTo(Number(most))),
  flood: (runs) => benchFlood(Number(runs ?? COMPARE_RUNS)),
  encryption: (pairs) => benchEncryption(Number(pairs ?? ENCRYPTION_PAIRS)),
  archive: (pairs) => benchArchive(Number(pairs ?? ARCHIVE_PAIRS)),
  ledger: async () => (await import("./compare/ledger.ts")).benchLedger(),
  five: (runs) => benchFive(Number(runs ?? COMPARE_RUNS)),
  killed: (runs) => benchKilled(Number(runs ?? COMPARE_RUNS)),
  votes: (runs) => benchVotes(Number(runs ?? COMPARE_RUNS)),
  failover: (runs) => benchFailover(runs === undefined ? FAILOVER_RUNS : Number(runs)),
  "failover-peer": (runs) => benchPeer(runs === undefined ? FAILOVER_RUNS : Number(runs)),
  pauses: (runs) => benchPauses(Number(runs ?? FAILOVER_RUNS)),
  background: (runs, entry) => benchBackground(Number(runs ?? FAILOVER_RUNS), entry),
  members: (runs) => benchMemberChanges(Number(runs ?? COMPARE_RUNS)),
  "lost-disk": (mib) => benchLostDisk(mib === undefined ? LARGE_MIB : Number(mib)),
  start: (mib) => benchStart(mib === undefined ? LARGE_MIB : Number(mib)),
  size: (keys, bytes) =>
    benchSize({ keys: Number(keys ?? 10 * MILLION), valueBytes: Number(bytes ?? SIZE_VALUE_BYTES) }),
  endurance: (minutes) => benchEndurance(minutes === undefined ? HOUR_MIN : Number(minutes)),
};
const SHORT = ["latency"];

function fail(message: string): never {
  console.error(`bench: ${message}`);
  process.exit(2);
}

const words = process.argv.slice(2);
const [flag, out] = words.includes("--out") ? words.splice(words.indexOf("--out"), 2) : [];
if (flag !== undefined && out === undefined) fail("--out needs the name of a file");
const file = out === undefined ? undefined : resolve(process.env["INIT_CWD"] ?? ".", out);
if (file !== undefined && !existsSync(dirname(file))) fail(`the folder ${dirname(file)} does not exist; create it`);
const wanted = words.filter((word) => !/^\d+$|\.mjs$/.test(word));
for (const name of wanted)
  if (!Object.hasOwn(sections, name)) fail(`unknown benchmark ${name}; use one of ${Object.keys(sections).join(", ")}`);

const all = { tables: {} as Record<string, readonly object[]>, notes: [] as string[] };
for (const name of wanted.length === 0 ? SHORT : wanted) {
  const [first, second] = words.slice(words.indexOf(name) + 1).map((word) => word.match(/^\d+$|.*\.mjs$/)?.[0]);
  const result = await sections[name]!(first, first === undefined ? undefined : second);
  const { notes, tables } = "tables" in result ? result : several({ "": result });
  for (const [part, rows] of Object.entries(tables)) {
    const title = part === "" ? name : `${name}: ${part}`;
    all.tables[title] = rows;
    console.log(`## ${title}\n\n${printTable(rows)}\n`);
  }
  all.notes.push(...notes);
  if (notes.length > 0) console.log(`${notes.map((note) => `- ${note}`).join("\n")}\n`);
}
if (file !== undefined) await writeExperiment(file, ["npm run bench --", ...words].join(" "), String(SEED), all);
