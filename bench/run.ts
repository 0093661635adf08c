// Prints the figures of the documentation as Markdown tables. `--out FILE` also writes them as JSON. One command can name several
// benchmarks, and a number after a name replaces its default.
//
// docs/performance.md shows the overview. It needs Linux, Go and redis-server, and runs these benchmarks, with three runs each:
//
//   npm run bench -- overview          all of them (`overview 1`: one run)
//   npm run bench -- failover          pauses of three replicas and of etcd during faults
//   npm run bench -- proxy             pauses of a client of quorate proxy whose replica fails
//   npm run bench -- rates             writes and reads, also through the proxy, compared with etcd and Redis
//   npm run bench -- secure            writes through the proxy with TLS and a user, compared with etcd with both
//   npm run bench -- etcd              the etcd API compared with etcd: rates, and the pause after a kill
//   npm run bench -- jobs              BullMQ jobs compared with Redis
//   npm run bench -- ledger            ERC-20 transfers and swaps, also through one URL and in batches, compared with CometBFT
//   npm run bench -- bridge            the time of a message between two ledgers
//   npm run bench -- restart           the restart and the memory of a member, compared with etcd and Redis
//
// docs/reference/measurements.md and the guides cite the others:
//
//   npm run bench                      latency in message delays
//   npm run bench -- regions           latency of simulated members in distant regions, with a window, without, and with a leader
//   npm run bench -- loss              latency and bytes of replicas and of etcd behind real links that lose packets, 20 s for
//                                      each case (`loss 60`: 60 s); needs root on Linux
//   npm run bench -- counts            calls, bytes, frames, syncs, signatures and hashes of a command; rewrites
//                                      counts/counts.json
//   npm run bench -- version PATH      small and large commands compared with another version; PATH is its bundled command
//   npm run bench -- counters          CPU time of the state machine with and without the counters of its modules
//   npm run bench -- longest           the commits that take longest, in memory
//   npm run bench -- search            queries of 100,000 texts compared with MiniSearch, vectors, and writes outside of an index
//   npm run bench -- evm               transactions compared with EthereumJS, and the time of a step in the slowest contracts
//   npm run bench -- disk              bytes, operations and write calls for a write to a random key, compared with etcd, with
//                                      a million keys (`disk 200000`: 200,000)
//   npm run bench -- etcd-large        the longest write during a long list, a revocation, a deletion and a compaction, five runs
//   npm run bench -- files             small synced files in JuiceFS compared with a Redis server, three runs
//   npm run bench -- large             writes of 100 KiB; commands on 1,600 MiB in values of 8 MiB, compared with Redis
//                                      (`large 32`: 32 MiB)
//   npm run bench -- permissions       writes of a user with key patterns, and of a tenant, compared with a cluster without users
//   npm run bench -- five              writes of five replicas compared with three, three runs
//   npm run bench -- validators        writes of 4 to 30 Byzantine-tolerant replicas (`validators 10`: up to 10)
//   npm run bench -- round-cost        signature checks and bytes of a round, for 4 to 100 simulated members
//                                      (`round-cost 30`: up to 30)
//   npm run bench -- flood             writes of three members in signed-command mode while the fourth one floods, three runs
//   npm run bench -- encryption        writes with and without encryption at rest, five pairs of runs (`encryption 1`: one pair)
//   npm run bench -- archive           writes with and without the archive of commits, its size and its replay, five pairs of runs
//   npm run bench -- steps             CPU time of a step in the slowest transactions of the ledger
//   npm run bench -- votes             CPU time of a ballot compared with that of a SET, three runs
//   npm run bench -- background        the longest write during expiry, eviction, a backup and more, five runs
//                                      (`background 1 PATH`: another version)
//   npm run bench -- members           pauses of changes of the members while 64 connections write, three runs
//   npm run bench -- size              writes, restarts, a backup, a replacement and a restore with 5 GB
//                                      (`size 100000 500`: keys, bytes)
//   npm run bench -- endurance         CPU, memory and disk during an hour of load (`endurance 10`: ten minutes)
import { existsSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { type Findings, writeExperiment } from "../packages/sim/src/cli/experiment.ts";
import { benchBackground } from "./cluster/background.ts";
import { benchEndurance } from "./cluster/endurance.ts";
import { benchFailover } from "./cluster/failover.ts";
import { benchFlood } from "./cluster/flood.ts";
import { benchMemberChanges } from "./cluster/member-changes.ts";
import { benchSize } from "./cluster/size.ts";
import { benchVotes } from "./cluster/votes.ts";
import { benchArchive } from "./compare/archive.ts";
import { benchFive, benchValidators } from "./compare/committees.ts";
import { benchDisk } from "./compare/disk.ts";
import { benchEncryption } from "./compare/encryption.ts";
import { benchJobs } from "./compare/jobs.ts";
import { benchLargeValues } from "./compare/large-values.ts";
import { benchMediumValues } from "./compare/medium-values.ts";
import { benchPermissions } from "./compare/permissions.ts";
import { benchProxy } from "./compare/proxy.ts";
import { benchRates } from "./compare/rates.ts";
import { benchRestart } from "./compare/restart.ts";
import { benchVersions } from "./compare/versions.ts";
import { benchCounts } from "./counts/counts.ts";
import { benchLatency, SEED } from "./latency.ts";
import { benchLongest } from "./micro/longest.ts";
import { benchRegions } from "./regions.ts";
import { benchRoundCost } from "./round-cost.ts";
import { printTable } from "./tables.ts";

const MILLION = 1_000_000;
const PAUSE_RUNS = 5;
const COMPARE_RUNS = 3;
const ENCRYPTION_PAIRS = 5;
const ARCHIVE_PAIRS = 5;
const LOSS_SECONDS = 20;
const HOUR_MIN = 60;
const VALUE_MIB = 8;
const SIZE_VALUE_BYTES = 500;
const LONGEST_ENTRIES = 100_000;

const committeesUpTo = (most: number): readonly number[] => [4, 10, 19, 30, 43, 100].filter((size) => size <= most);

type Result = readonly object[] | Findings;
const several = (tables: Findings["tables"]): Findings => ({ tables, notes: [] });

type Sections = Readonly<
  Record<string, (argument: string | undefined, second: string | undefined) => Promise<Result> | Result>
>;

const overview: Sections = {
  failover: (runs) => benchFailover(Number(runs ?? COMPARE_RUNS)),
  proxy: (runs) => benchProxy(Number(runs ?? COMPARE_RUNS)),
  rates: (runs) => benchRates(Number(runs ?? COMPARE_RUNS)),
  secure: async (runs) => (await import("./compare/secure.ts")).benchSecure(Number(runs ?? COMPARE_RUNS)),
  etcd: async (runs) => (await import("./compare/etcd-api.ts")).benchEtcdApi(Number(runs ?? COMPARE_RUNS)),
  jobs: (runs) => benchJobs(Number(runs ?? COMPARE_RUNS)),
  ledger: async (runs) => (await import("./compare/ledger.ts")).benchLedger(Number(runs ?? COMPARE_RUNS)),
  bridge: async () => (await import("./compare/bridge.ts")).benchBridge(),
  restart: (runs) => benchRestart(Number(runs ?? COMPARE_RUNS)),
};

const sections: Sections = {
  ...overview,
  latency: () => benchLatency(),
  regions: () => several(benchRegions()),
  loss: async (seconds) => (await import("./lossy-links.ts")).benchLossyLinks(Number(seconds ?? LOSS_SECONDS)),
  counts: () => benchCounts(),
  counters: async () => (await import("./micro/counters.ts")).benchCounters(),
  longest: () => benchLongest(LONGEST_ENTRIES),
  search: async (texts) => (await import("./micro/search.ts")).benchSearch(Number(texts ?? 100_000)),
  files: async (runs) => (await import("./compare/files.ts")).benchFiles(Number(runs ?? COMPARE_RUNS)),
  evm: async () => {
    const { benchExecution, benchSteps } = await import("../packages/evm/test/programs/bench.ts");
    return several({ execution: await benchExecution(), steps: benchSteps() });
  },
  steps: async () => (await import("./micro/steps.ts")).benchLedgerSteps(),
  disk: (keys) => benchDisk(Number(keys ?? MILLION)),
  "etcd-large": async (runs) => (await import("./compare/etcd-api.ts")).benchEtcdLargeWork(Number(runs ?? PAUSE_RUNS)),
  large: async (mib) =>
    several({ medium: await benchMediumValues(), large: await benchLargeValues(Number(mib ?? VALUE_MIB)) }),
  version: (otherEntry) => benchVersions(otherEntry),
  permissions: () => benchPermissions(),
  validators: (most = "30") => benchValidators(committeesUpTo(Number(most)), COMPARE_RUNS),
  "round-cost": (most = "100") => benchRoundCost(committeesUpTo(Number(most))),
  flood: (runs) => benchFlood(Number(runs ?? COMPARE_RUNS)),
  encryption: (pairs) => benchEncryption(Number(pairs ?? ENCRYPTION_PAIRS)),
  archive: (pairs) => benchArchive(Number(pairs ?? ARCHIVE_PAIRS)),
  five: (runs) => benchFive(Number(runs ?? COMPARE_RUNS)),
  votes: (runs) => benchVotes(Number(runs ?? COMPARE_RUNS)),
  background: (runs, entry) => benchBackground(Number(runs ?? PAUSE_RUNS), entry),
  members: (runs) => benchMemberChanges(Number(runs ?? COMPARE_RUNS)),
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
const known = ["overview", ...Object.keys(sections)];
for (const name of wanted) if (!known.includes(name)) fail(`unknown benchmark ${name}; use one of ${known.join(", ")}`);
// The handlers of `exit` remove processes, folders and namespaces.
for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => process.exit(130));

const all = { tables: {} as Record<string, readonly object[]>, notes: [] as string[] };
for (const word of wanted.length === 0 ? SHORT : wanted) {
  const [first, second] = words.slice(words.indexOf(word) + 1).map((next) => next.match(/^\d+$|.*\.mjs$/)?.[0]);
  for (const name of word === "overview" ? Object.keys(overview) : [word]) {
    const began = performance.now();
    report(name, await sections[name]!(first, first === undefined ? undefined : second));
    console.error(`bench: ${name} took ${Math.round((performance.now() - began) / 1000)} s`);
  }
}
if (file !== undefined) await writeExperiment(file, ["npm run bench --", ...words].join(" "), String(SEED), all);

/** Prints the result of a benchmark, and adds it to those that `--out` writes. */
function report(name: string, result: Result): void {
  const { notes, tables } = "tables" in result ? result : several({ "": result });
  for (const [part, rows] of Object.entries(tables)) {
    const title = part === "" ? name : `${name}: ${part}`;
    all.tables[title] = rows;
    console.log(`## ${title}\n\n${printTable(rows)}\n`);
  }
  all.notes.push(...notes);
  if (notes.length > 0) console.log(`${notes.map((note) => `- ${note}`).join("\n")}\n`);
}
