// `quorate start` with a join secret: enters the cluster if the volume is empty, runs the replica, and admits other replicas.
//
// If the cluster has removed the key before this start, the replica joins again. If it removes the key afterwards, the process only
// waits for its stop: an orchestrator would restart a process that exits, and the replica would undo its removal.
import { once } from "node:events";
import { setTimeout } from "node:timers/promises";
import { type Genesis, toHex } from "@quorate/core";
import type { BootstrapReport } from "@quorate/engine";
import { createLogger, publicKeyOf } from "@quorate/replica";
import { JoinSecret } from "@quorate/replica/open";
import type { RunningReplica } from "@quorate/server";
import type { JoinConfig } from "../../config/join-config.ts";
import type { LoadedConfig } from "../../config/load-config.ts";
import type { Io } from "../base/io.ts";
import { type RunOptions, runReplica } from "../start/run-replica.ts";
import { answerWithSecret } from "./admit-with-secret.ts";
import { type EntryOptions, enterCluster } from "./enter-cluster.ts";
import { otherClusters, WaitLog } from "./explain-wait.ts";
import { InitialMembers } from "./initial-members.ts";
import { readSecret } from "./secret-file.ts";
import { Volume } from "./volume.ts";
import { whileWaiting } from "./waiting-server.ts";

export interface SecretRunOptions extends Pick<RunOptions, "rebuild" | "reload">, Pick<LoadedConfig, "config" | "env"> {
  readonly join: JoinConfig;
}

const WATCH_MS = 2_000;
const REMOVED = {
  what: "the cluster has removed this replica",
  todo: "stop it; its next start joins again with a new key",
};
const IGNORED_BACKUP = {
  what: "join.restore has no effect, because the cluster has formed without a backup",
  todo: "to replace its data by the backup, stop all replicas and empty their volumes; otherwise remove the setting",
};

export async function runWithSecret(options: SecretRunOptions, io: Io): Promise<void> {
  const stop = new AbortController();
  const listeners = (["SIGTERM", "SIGINT", "orphaned", "SIGHUP"] as const).map((event) =>
    io.host?.on(event, () => {
      if (event !== "SIGHUP" || io.host?.interactive === true) stop.abort();
    }),
  );
  try {
    while (await runOnce(options, io, stop.signal));
  } catch (error) {
    if (!stop.signal.aborted || (error as Error).name !== "AbortError") throw error;
  } finally {
    for (const remove of listeners) remove?.();
  }
}

/**
 * Forms or joins the cluster if necessary, and runs the replica until it stops. Resolves to true if the replica must join again
 * with a new key, because the cluster had removed it before this start.
 */
async function runOnce(options: SecretRunOptions, io: Io, signal: AbortSignal): Promise<boolean> {
  const { config, env, join, rebuild, reload } = options;
  const logger = createLogger({ level: config.log.level, member: config.member, write: io.stderr });
  const secret = new JoinSecret(await readSecret("join.secret", join.secret));
  const volume = new Volume(config);
  const { privateKey, state } = await volume.open(logger);
  const initialMembers = new InitialMembers({ addresses: join.members, secret, privateKey, signal });
  const waits = new WaitLog(logger);
  const entry = { config, env, join, volume, initialMembers, waits, logger, signal };
  const http = config.servers.get("http");
  const way =
    state.phase === "complete"
      ? undefined
      : await whileWaiting(
          http,
          () => waits.current,
          () => enterCluster(entry, state),
        );
  const loaded = await reload();
  if (join.restore !== undefined && loaded.files.genesis.initialState === undefined)
    logger.warn({ todo: IGNORED_BACKUP.todo }, IGNORED_BACKUP.what);
  const watch = new Watch(entry, loaded.files.genesis);
  const secretServer = { secret, answer: (request: unknown) => answerWithSecret(watch.replica, watch.report, request) };
  await runReplica({ ...loaded, rebuild, reload, secretServer, onOpen: (replica) => watch.begin(replica) }, io);
  if (!watch.isRemoved) return false;
  await volume.write({ phase: "retired", genesis: loaded.files.genesis });
  if (signal.aborted) return false;
  if (way !== "admitted" && !watch.hasServed) return true;
  logger.warn({ todo: REMOVED.todo }, REMOVED.what);
  await whileWaiting(
    http,
    () => REMOVED,
    () => untilAborted(signal),
  );
  return false;
}

async function untilAborted(signal: AbortSignal): Promise<void> {
  // A listener for a signal does not keep a process alive.
  const timer = setInterval(() => undefined, 2 ** 30);
  if (!signal.aborted) await once(signal, "abort");
  clearInterval(timer);
}

/**
 * Polls the initial members to detect two problems that the links between replicas do not reveal: this replica's data may belong
 * to another cluster than theirs, or the cluster may have cancelled this replica's joining.
 *
 * Polling stops when the replica has been ready and no initial member reports another cluster. Readiness alone is not enough,
 * because a replica with the data of another cluster may be a quorum of that cluster on its own, and so become ready.
 */
class Watch {
  readonly report: BootstrapReport;
  replica: RunningReplica | undefined;
  readonly #entry: EntryOptions;
  readonly #cluster: string;
  #hasServed = false;
  #isCancelled = false;

  constructor(entry: EntryOptions, { clusterId: cluster }: Genesis) {
    const { config, initialMembers, join } = entry;
    const key = toHex(publicKeyOf(initialMembers.options.privateKey));
    const names = [...join.members.keys()].sort();
    const restores = join.restore !== undefined;
    this.report = { phase: "formed", cluster, name: config.member, key, initialMembers: names, restores };
    this.#entry = entry;
    this.#cluster = cluster;
  }

  get hasServed(): boolean {
    return this.#hasServed;
  }

  get isRemoved(): boolean {
    return this.#isCancelled || this.replica?.role === "retired";
  }

  begin(replica: RunningReplica): void {
    const { initialMembers, logger } = this.#entry;
    this.replica = replica;
    // The signal may have arrived before the replica listened for it.
    const watching = initialMembers.options.signal.aborted ? replica.close() : this.#watch(replica);
    watching.catch((cause: unknown) => logger.warn({ cause }, "cannot ask the initial members"));
    const remove = replica.onCommit(() => {
      if (this.#serves(replica)) remove();
    });
  }

  #serves(replica: RunningReplica): boolean {
    this.#hasServed ||= replica.ready().ready;
    return this.#hasServed;
  }

  async #watch(replica: RunningReplica): Promise<void> {
    const { initialMembers, waits } = this.#entry;
    const { key, name } = this.report;
    const others = this.report.initialMembers.filter((other) => other !== name);
    const stopped = replica.stopped.then(() => true);
    while (!(await Promise.race([stopped, setTimeout(WATCH_MS, false, { ref: false })]))) {
      const reports = (await initialMembers.reports(others, this.report)).map(({ report }) => report);
      const holders = reports.flatMap((report) => (report.phase === "formed" ? report : []));
      if (holders.some(({ cluster }) => cluster !== this.#cluster))
        waits.report(otherClusters([this.report, ...holders]), initialMembers);
      else if (this.#serves(replica)) return;
      for (const holder of replica.role === "learner" ? holders : []) {
        const answer = await initialMembers.ask(holder.name, { kind: "knows", cluster: this.#cluster, key });
        if (answer === undefined) continue;
        this.#isCancelled = !answer.isKnown;
        if (this.#isCancelled) return await replica.close();
        break;
      }
    }
  }
}
