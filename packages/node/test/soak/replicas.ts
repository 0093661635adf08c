// The cluster of a soak, and its administrator. A replica that ends without a fault aborts the run.
import type { ChildProcess } from "node:child_process";
import { on } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type Client, cmd, type Value } from "@quorate/client";
import { importVoterKey, signBallot, voteCmd } from "@quorate/client/votes";
import { operatorsVote } from "@quorate/core";
import { makeEncryptionKey } from "@quorate/replica";
import { pause, RespClient, temporaryDirectory, waitUntil } from "@quorate/test-kit";
import { type ProcessCluster, quorateCommand, startProcessCluster } from "@quorate/test-kit/process-cluster";
import type { Counted } from "./coverage.ts";
import { type Journal, PATIENCE_MS } from "./journal.ts";
import { connectAs, FIRST_USER, KEYS, otherUsers, PROGRAMS } from "./users.ts";

export type Mode = "crash" | "byzantine";

export interface Endpoint {
  readonly name: string;
  readonly redisPort: number;
  readonly httpUrl: string;
  readonly etcdUrl: string;
  readonly genesisFile: string;
}

/**
 * A message from heap-probe.mjs with the size of a replica's heap. `bytes` includes the compiled code, whose size is `codeBytes`.
 */
interface HeapMessage {
  readonly kind: string;
  readonly bytes: number;
  readonly codeBytes: number;
}

/**
 * The index of the replica that the soak watches for leaks, which show only in a long-lived process. So the faults never remove
 * this replica or wipe its disk, and restart it only in the first minutes.
 */
export const LASTING = 0;
const HEAP = "--max-old-space-size=512";
const PROBE = ["--expose-gc", "--import", new URL("heap-probe.mjs", import.meta.url).href];
const LOG_CHARS = 3000;
/** Each link with one of these members has lanes. The links between other members have none. */
const WITH_LANES = ["r1", "r2"];
/** Each delay is above the 1 ms from which a member sends riders. They differ, so that others can commit a rider before its sync. */
const SYNC_DELAYS_MS = [4, 2, 12, 7];

const syncDelayMs = (index: number): number => SYNC_DELAYS_MS[index % SYNC_DELAYS_MS.length]!;

export const nameOf = (index: number): string => `r${index + 1}`;

export const endpointOf = (cluster: ProcessCluster, index: number, name = nameOf(index)): Endpoint => ({
  name,
  redisPort: cluster.redisPort(index),
  httpUrl: cluster.httpUrl(index),
  etcdUrl: cluster.etcdUrl(index),
  genesisFile: join(cluster.directoryOf(index), "genesis.json"),
});

export async function startReplicas(mode: Mode, ledger: object, journal: Journal): Promise<Replicas> {
  const encryptionFile = join(temporaryDirectory("soak"), "data.key");
  writeFileSync(encryptionFile, makeEncryptionKey(), { mode: 0o600 });
  const [, entry = ""] = await quorateCommand();
  const cluster = await startProcessCluster({
    replicas: mode === "crash" ? 3 : 4,
    digestsCounts: true,
    encryptionFile,
    entry,
    etcd: true,
    flags: ["--peers-lanes", WITH_LANES.join()],
    ledger,
    nodeFlags: [HEAP, ...PROBE],
    readyMs: PATIENCE_MS,
    syncDelayMs,
  });
  return new Replicas({ cluster, encryptionFile, entry, journal, mode });
}

export class Replicas {
  readonly cluster: ProcessCluster;
  readonly mode: Mode;
  readonly encryptionFile: string;
  /** The indexes of the current members, including those that are down. The soak's clients choose their replicas from this list. */
  members: readonly number[];
  /** The path of the newest `quorate` bundle. New members start with it; the others keep their bundle until `install`. */
  entry: string;
  /** The number of open rounds. */
  window = 1;
  readonly #journal: Journal;
  readonly #mayEnd = new WeakSet<ChildProcess>();
  readonly #installed = new Map<number, string>();
  /** The highest value of each counter that the journal has got, keyed by the id of the process and the name. */
  readonly #counted = new Map<string, number>();
  #admin: Client | undefined;

  constructor(parts: Pick<Replicas, "cluster" | "encryptionFile" | "entry" | "mode"> & { readonly journal: Journal }) {
    this.cluster = parts.cluster;
    this.mode = parts.mode;
    this.encryptionFile = parts.encryptionFile;
    this.entry = parts.entry;
    this.#journal = parts.journal;
    this.members = this.cluster.serving.toSorted();
    this.cluster.administer = (words) => this.change(words);
    for (const index of this.members) {
      this.#installed.set(index, this.entry);
      this.#watch(index);
    }
  }

  /** The members that lack the newest bundle. */
  get outdated(): readonly number[] {
    return this.members.filter((index) => this.#entryOf(index) !== this.entry);
  }

  get urls(): readonly string[] {
    return this.members.map((index) => this.cluster.httpUrl(index));
  }

  get admin(): Client {
    return (this.#admin ??= connectAs("admin", this.urls));
  }

  endpoint(index: number): Endpoint {
    return endpointOf(this.cluster, index);
  }

  /**
   * Creates the soak's users. If the soak runs in Byzantine mode, it then switches the cluster to that mode, with the
   * administrator as the only operator.
   */
  async addUsers(): Promise<void> {
    const first = await RespClient.connect(this.cluster.redisPort(LASTING));
    const reply = await first.run(...FIRST_USER);
    first.close();
    if (reply !== "OK") throw new Error(`the first user was not created: ${reply}`);
    const isClosed = async (url: string): Promise<boolean> => (await fetch(`${url}/v1/status`)).status === 401;
    for (const url of this.urls) await waitUntil(() => isClosed(url), "the first user", PATIENCE_MS);
    const admin = connectAs("admin", this.urls[LASTING]!);
    const run = (words: readonly string[]) => this.#journal.commit("administration", admin, cmd.command(...words));
    for (const words of otherUsers(this.members.map(nameOf))) await run(words);
    if (this.mode === "byzantine") {
      const enter = ["MEMBER.FAULTS", "0", "1", "OPERATORS", "MAJORITY", KEYS.admin.publicKey];
      while ((await run(enter)) === "PREPARING") await pause(200);
    }
    await admin.close();
    // A replica that answers this read has applied the users.
    for (const url of this.urls) {
      const client = connectAs("admin", url);
      const hasSignedCommands = await this.#journal.commit("administration", client, cmd.query("USER.SIGNED"));
      if (hasSignedCommands !== Number(this.mode === "byzantine"))
        throw new Error(`USER.SIGNED is ${hasSignedCommands} at ${url}`);
    }
  }

  /** Runs a command as the administrator. It retries during faults, and ensures that the command is applied exactly once. */
  run(...words: readonly string[]): Promise<Value> {
    return this.#journal.commit("administration", this.admin, cmd.command(...words));
  }

  /**
   * Runs an administrative command, such as a change of the members. In crash mode it runs directly. In Byzantine mode it needs a
   * vote of the operators, which this method opens and approves.
   */
  async change(words: readonly string[]): Promise<void> {
    if (this.mode === "crash") return void (await this.run(...words));
    const id = Number(await this.run(...operatorsVote(words[0]!, words)));
    const vote = await this.#journal.commit("administration", this.admin, voteCmd.get(id));
    const key = await importVoterKey(KEYS.admin.pem);
    const ballot = voteCmd.cast(id, key.voter, true, await signBallot(vote!, key, true));
    const state = await this.#journal.commit("administration", this.admin, ballot);
    if (state !== "approved") throw new Error(`the vote ${id} on ${words.join(" ")} is ${state}`);
  }

  /**
   * Sends an HTTP GET request to a replica, and resolves with the status and the body. Resolves with undefined if the connection
   * fails. That can happen even if the replica runs: a replica that was frozen closes its idle connections when it resumes.
   */
  get(index: number, path: string): Promise<{ readonly status: number; readonly text: string } | undefined> {
    return fetch(this.cluster.httpUrl(index) + path, { headers: { authorization: `Bearer ${PROGRAMS.token}` } })
      .then(async (response) => ({ status: response.status, text: await response.text() }))
      .catch(() => undefined);
  }

  /** Reads a replica's metrics, unless it is down. The result returns the sum of the samples of the metric `quorate_NAME`. */
  async metrics(index: number): Promise<((name: string) => number) | undefined> {
    const response = await this.get(index, "/metrics");
    if (response?.status !== 200) return undefined;
    const samples = (name: string) => [...response.text.matchAll(RegExp(`^quorate_${name}(?:{.*})? (\\S+)$`, "gm"))];
    return (name) => samples(name).reduce((sum, [, value]) => sum + Number(value), 0);
  }

  /** Adds the increase of the replicas' counters to the journal. If a process ends, its increase since the last call is lost. */
  async count(): Promise<void> {
    const countAt = async (index: number): Promise<void> => {
      const { pid } = this.cluster.process(index);
      const metric = await this.metrics(index);
      if (metric === undefined) return;
      const add = (name: Counted, total: number): void => {
        const before = this.#counted.get(`${pid} ${name}`) ?? 0;
        if (total <= before) return;
        this.#counted.set(`${pid} ${name}`, total);
        this.#journal.count(name, total - before);
      };
      const syncs = metric("wal_fsync_seconds_count");
      if (1000 * metric("wal_fsync_seconds_sum") >= syncs * syncDelayMs(index)) add("slow syncs", syncs);
      add("frames that a lane delivered first", metric("peer_lane_frames_total"));
      add("riders", metric("riders_total"));
      add("disconnects by the gate", metric("overload_disconnects_total"));
    };
    await Promise.all(this.cluster.serving.map(countAt));
  }

  async start(index: number): Promise<void> {
    this.#installed.set(index, this.#entryOf(index));
    await this.cluster.start(index, [], this.#entryOf(index));
    this.#watch(index);
  }

  /** Stops a replica, and starts it with the newest bundle. */
  async install(index: number): Promise<void> {
    this.expectEnd(index);
    await this.cluster.stop(index);
    this.#installed.delete(index);
    await this.start(index);
  }

  /** Marks the replica's current process as allowed to exit, so that its exit does not abort the soak. */
  expectEnd(index: number): void {
    this.#mayEnd.add(this.cluster.process(index));
  }

  kill(index: number): Promise<void> {
    this.expectEnd(index);
    return this.cluster.kill(index);
  }

  /** Starts a cluster of one replica with the content of a backup. */
  async restore(backup: string): Promise<Endpoint> {
    const { encryptionFile, entry } = this;
    const options = { backup, encryptionFile, entry, etcd: true, nodeFlags: [HEAP], readyMs: PATIENCE_MS };
    return endpointOf(await startProcessCluster({ ...options, replicas: 1 }), 0, "the restored backup");
  }

  /**
   * Asks each running replica for the size of its heap. The replica answers a moment later, or, if it is frozen, when it resumes.
   */
  measure(): void {
    for (const index of this.cluster.serving) this.cluster.process(index).send({ kind: "heap" }, () => {});
  }

  /** Makes a replica write a heap snapshot to `path`, and resolves when the file is written. */
  async writeHeapSnapshot(index: number, path: string): Promise<void> {
    const child = this.cluster.process(index);
    child.send({ kind: "heap-snapshot", path }, () => {});
    for await (const [{ kind }] of on(child, "message")) if (kind === "heap-snapshot") return;
  }

  #entryOf(index: number): string {
    return this.#installed.get(index) ?? this.entry;
  }

  #watch(index: number): void {
    const child = this.cluster.process(index);
    child.on("message", ({ bytes, codeBytes, kind }: HeapMessage) => {
      if (kind !== "heap" || this.#mayEnd.has(child)) return;
      this.#journal.measure(`heap of ${nameOf(index)}`, bytes);
      this.#journal.measure(`code of ${nameOf(index)}`, codeBytes);
      try {
        const all = this.cluster.diskBytes(index);
        const log = this.cluster.diskBytes(index, "log-");
        this.#journal.measure(`log of ${nameOf(index)}`, log);
        this.#journal.measure(`state of ${nameOf(index)}`, all - log);
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== "ENOENT") throw error;
      }
    });
    child.once("exit", (code, signal) => {
      if (this.#mayEnd.has(child)) return;
      const log = readFileSync(join(this.cluster.directoryOf(index), "log.jsonl"), "utf8").slice(-LOG_CHARS);
      this.#journal.abort(new Error(`${nameOf(index)} has ended with ${code ?? signal}; the end of its log:\n${log}`));
    });
  }
}
