// `quorate local`: runs a whole cluster on this machine.

import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { type Command, Option } from "@commander-js/extra-typings";
import { MEMBERS_MAX } from "@quorate/core";
import { createLogger, type RootLogger } from "@quorate/replica";
import { printAddress, type RunningReplica } from "@quorate/server";
import { ADMIN_KEY_FILE } from "../config/credentials.ts";
import { loadConfig } from "../config/load-config.ts";
import { printServers } from "../config/new-cluster.ts";
import { readReplicaFiles } from "../config/replica-files.ts";
import { hasStake, SERVERS, serversWith } from "../services/services.ts";
import { type Context, commandName, type Io } from "./base/io.ts";
import { describeLedger, servicesWithCandidates, servicesWithLedger, withChainId } from "./base/ledger-option.ts";
import {
  JSON_HELP,
  list,
  REGIONS_HELP,
  region,
  STEP_RATE_HELP,
  stepRate,
  text,
  VALUE_MIB_HELP,
  valueMib,
  wholeNumber,
} from "./base/options.ts";
import { columns, printWindow } from "./base/text.ts";
import {
  checkPorts,
  describeLost,
  flagsOf,
  type LocalClusterFiles,
  type LocalMember,
  markRemoved,
  openLocalCluster,
  PEER_PORT,
} from "./local/cluster-files.ts";
import { type LocalProxy, PROXY_PORT, startLocalProxy } from "./local/proxy.ts";
import { type RunningCluster, type StopRequests, Supervisor } from "./local/supervisor.ts";

const PORT_OFFSET_MAX = 50_000;
const SECONDS_MAX = 7 * 24 * 3_600;
const READY_POLL_MS = 10;

export function addLocal(program: Command, context: Context): void {
  program
    .command("local")
    .description("run a whole cluster on this machine: real processes, disks and TLS")
    .option("--replicas <n>", "number of replicas (default: 5, or as many as --regions)", wholeNumber(1, MEMBERS_MAX))
    .option("--byzantine <n>", "replicas that may be Byzantine (default: 0)", wholeNumber(0, MEMBERS_MAX))
    .option(
      "--crash <n>",
      "replicas that may crash (default: the most that --byzantine allows)",
      wholeNumber(0, MEMBERS_MAX),
    )
    .addOption(
      new Option("--regions <a,b,c>", "delay the links as between these regions, one for each replica")
        .argParser(list(region))
        .conflicts("inProcess"),
    )
    .option(
      "--dir <dir>",
      "keep the cluster here, or continue the one that is here (default: a temporary folder)",
      text,
    )
    .addOption(
      new Option("--durability <level>", "where a write is stored before it is acknowledged (default: fsync)").choices([
        "fsync",
        "os",
        "memory",
      ] as const),
    )
    .option(
      "--ledger [file]",
      "add a ledger for Ethereum's tools; the defaults become 4 replicas, 1 Byzantine (default file: ten funded test accounts)",
      text,
    )
    .option("--etcd", "also serve the etcd API, for etcdctl, Kubernetes and Patroni")
    .option("--admin", "close the cluster: create the user admin, with the key DIR/admin.key")
    .option(
      "--candidates <n>",
      "with --ledger: run this many replicas, and let stake select --replicas of them every 10 s",
      wholeNumber(4, 10),
    )
    .option(
      "--chain-id <n>",
      "with --ledger: the chain id, for a second ledger (default: 1337)",
      wholeNumber(1, 2 ** 47),
    )
    .option("--value-mib <MiB>", VALUE_MIB_HELP, valueMib)
    .option("--step-rate <steps>", STEP_RATE_HELP, stepRate)
    .option("--port-offset <n>", "add this to every port, for a second cluster", wholeNumber(0, PORT_OFFSET_MAX))
    .addOption(new Option("--no-restart", "do not restart a replica whose process ended").conflicts("inProcess"))
    .option("--in-process", "run all replicas in this process: faster to start, but none can be killed alone")
    .option("--for <seconds>", "stop after this time", wholeNumber(1, SECONDS_MAX))
    .option("--json", JSON_HELP)
    .addHelpText(
      "after",
      `
Ports of replica i, all on 127.0.0.1:
${SERVERS.map(({ clients, isOptional, localPort, name }) => `  ${localPort} + i  ${clients}${isOptional ? `, with --${name}` : ""}`).join("\n")}
  ${PEER_PORT} + i  other replicas

A proxy on port ${PROXY_PORT} hides failed replicas from Redis clients. If that port is taken, it uses a free one.

Processes:
  Each replica is a process. DIR/r1/ holds the configuration, key, data and log.jsonl of replica r1.
  If a replica's process ends, it restarts after three seconds. With --no-restart, start it yourself:
  quorate start --config DIR/r3/quorate.yaml
  A replica whose folder is gone stays down, as a lost machine does.
  The page Members of the console adds, replaces and removes replicas.
  Ctrl-C stops all replicas in order; a second Ctrl-C kills them. No replica outlives this process.

${REGIONS_HELP}
  A new cluster gets the window and the lanes that suit them. The delays last for this run; see docs/regions.md.

--json prints one object when the cluster is ready:
  { directory, clusterId, proxy, window, members: [{ name, pid, ${serversWith({})
    .map(({ name }) => name)
    .join(", ")}, peers }] }
  With --etcd, each member also has etcd, and with --regions its region.

Examples:
  quorate local
  quorate local --replicas 4 --byzantine 1 --dir cluster
  quorate local --regions virginia,washington,dublin`,
    )
    .action(async ({ dir, json, inProcess, restart, ledger, chainId, for: seconds, ...options }) => {
      const isTemporary = dir === undefined;
      const directory = isTemporary ? await mkdtemp(join(tmpdir(), "quorate-")) : resolve(dir);
      const stop = listenForStop(context, seconds);
      let proxy: LocalProxy | undefined;
      try {
        const services =
          options.candidates === undefined
            ? await servicesWithLedger(ledger)
            : await servicesWithCandidates(ledger, options.candidates, options.replicas);
        const cluster = await openLocalCluster({ ...options, directory, services: withChainId(services, chainId) });
        await checkPorts(cluster.members);
        const command = commandName(context.env);
        for (const member of cluster.lost) context.stderr(`quorate: ${describeLost(member, command)}\n`);
        proxy = await startLocalProxy(cluster);
        const facts = { isTemporary, command, proxyUrl: proxy.url };
        const show = (running: RunningCluster) =>
          context.stdout((json ? toJson : printCluster)(cluster, { ...running, ...facts }));
        if (inProcess) await runInProcess(cluster, { io: context, stop, show });
        else await new Supervisor(cluster, { context, stop, restart }).run(show);
      } finally {
        await proxy?.close();
        stop.end();
        if (isTemporary) await rm(directory, { recursive: true, force: true });
      }
    });
}

interface ClusterText extends RunningCluster {
  readonly isTemporary: boolean;
  readonly command: string;
  readonly proxyUrl: string;
}

function printCluster(files: LocalClusterFiles, text: ClusterText): string {
  const { directory, genesis, isExisting } = files;
  const { command, fault, isTemporary, members, pids, proxyUrl, window } = text;
  const { crash, byzantine } = fault;
  const first = members[0]!;
  const last = members.at(-1)!;
  const http = first.servers["http"]!;
  const redis = first.servers["redis"]!;
  const lastRedis = last.servers["redis"]!;
  const url = `http://${printAddress(http)}`;
  const target = http.port === 8_001 ? "" : ` --url ${url}`;
  const etcdctl = ({ servers }: LocalMember): string => `etcdctl --endpoints ${printAddress(servers["etcd"]!)}`;
  const tolerated = hasStake(genesis)
    ? "stake selects the members"
    : byzantine === 0
      ? `${crash} may crash`
      : `${byzantine} may be Byzantine and ${crash} more may crash`;
  return [
    "",
    `  ${isExisting ? "Existing" : "New"} cluster of ${members.length} replicas; ${tolerated}. Every replica accepts every command.`,
    "",
    ...columns([
      ["", ...serversWith(files).map(({ name }) => name), "process", ...(files.regions ? ["region"] : [])],
      ...members.map((member) => [
        member.name,
        ...serversWith(files).map(
          ({ name, scheme }) => `${scheme === undefined ? "" : `${scheme}://`}${printAddress(member.servers[name]!)}`,
        ),
        String(pids.get(member.name) ?? process.pid),
        ...(member.region ? [member.region] : []),
      ]),
    ]),
    "",
    ...(files.regions
      ? [`  The links have the delays of these regions. The window has ${printWindow(window)}.`, ""]
      : []),
    `  One URL for Redis clients, which hides failed replicas: ${proxyUrl}`,
    "",
    ...describeLedger(
      genesis,
      members.map(({ servers }) => `http://${printAddress(servers["http"]!)}`),
    ),
    ...(genesis.users === undefined
      ? []
      : [
          "  The cluster is closed. Sign as admin, and create a user for Redis programs:",
          `    export QUORATE_USER_KEY=${join(directory, ADMIN_KEY_FILE)}`,
          `    ${command} call${target} USER.SET app MEMBER ${first.name} PASSWORD SECRET +@read +@write`,
          ...(byzantine === 0 ? [] : ["  To use the URL above, that user needs MEMBER for each replica."]),
          "",
        ]),
    "  Try:",
    ...columns([
      [`  redis-cli -p ${redis.port} SET a 1`, `then: redis-cli -p ${lastRedis.port} GET a`],
      ...(files.etcd === true ? [[`  ${etcdctl(first)} put a 1`, `then: ${etcdctl(last)} get a`]] : []),
      [`  ${command} call${target} INCR counter`, "the same over HTTP"],
      [`  ${command} status${target}`, "members and quorum; explain gives reasons and remedies"],
      ...(hasStake(genesis)
        ? [[`  ${command} stake list${target}`, "candidates, weights and the next selection"]]
        : []),
      [`  open ${url}/`, "the console; also /metrics and /openapi.json"],
      ...(members.length > 2 && pids.size > 1
        ? [[`  kill -9 ${pids.get(last.name) ?? "PID"}`, `${last.name} crashes; the others keep serving`]]
        : []),
    ]),
    "",
    `  Data and logs: ${directory} (${isTemporary ? "deleted at the end; keep a cluster with --dir" : "kept"})`,
    "  Press Ctrl-C to stop all replicas.",
    "",
    "",
  ].join("\n");
}

function toJson({ directory, genesis }: LocalClusterFiles, { members, pids, proxyUrl, window }: ClusterText): string {
  const shown = members.map(({ name, peer, region, servers }) => ({
    name,
    region,
    pid: pids.get(name),
    ...printServers({ servers }),
    peers: printAddress(peer),
  }));
  return `${JSON.stringify({ directory, clusterId: genesis.clusterId, proxy: proxyUrl, window, members: shown })}\n`;
}

/** Turns signals, the end of the parent process and a time limit into requests to stop. */
function listenForStop({ host }: Io, seconds: number | undefined): StopRequests & { end(): void } {
  const { promise: requested, resolve: resolveStop } = Promise.withResolvers<void>();
  const { promise: killRequested, resolve: resolveKill } = Promise.withResolvers<void>();
  let isStopping = false;
  const stop = (isInterrupt: boolean) => {
    if (isStopping && isInterrupt) resolveKill();
    isStopping = true;
    resolveStop();
  };
  const events = ["SIGINT", "SIGTERM", "SIGHUP", "orphaned"] as const;
  const removals = events.map((event) => host?.on(event, () => stop(event === "SIGINT")));
  const timer = seconds === undefined ? undefined : setTimeout(() => stop(false), seconds * 1_000);
  return {
    requested,
    killRequested,
    end() {
      clearTimeout(timer);
      for (const remove of removals) remove?.();
    },
  };
}

interface InProcessOptions {
  readonly io: Io;
  readonly stop: StopRequests;
  readonly show: (running: RunningCluster) => void;
}

/**
 * Runs all replicas of a local cluster in this process. They use real disks and network links, as separate processes would.
 * Rejects if one of them fails.
 */
async function runInProcess(cluster: LocalClusterFiles, { io, stop, show }: InProcessOptions): Promise<void> {
  // Loaded here, because the other verbs do not need the modules of a replica.
  const { openReplica } = await import("./start/run-replica.ts");
  const replicas: RunningReplica[] = [];
  const logs: RootLogger[] = [];
  try {
    for (const member of cluster.members) {
      const { config: file, name } = member;
      const loaded = await loadConfig({ file, env: {}, flags: flagsOf(member, cluster), directory: cluster.directory });
      const logger = createLogger({ level: "warn", member: name, write: io.stderr });
      logs.push(logger);
      const files = await readReplicaFiles(loaded);
      replicas.push(await openReplica({ config: loaded.config, files, rebuild: false, logger }));
    }
    const ends = replicas.map(async (replica, at) => {
      const end = await replica.stopped;
      if (replica.role !== "retired") return end;
      markRemoved(cluster.members[at]!);
      return await stop.requested;
    });
    while (!replicas.every((replica) => replica.ready().ready || replica.role === "retired")) {
      await new Promise((resolve) => setTimeout(resolve, READY_POLL_MS));
    }
    const members = cluster.members.filter((_, at) => replicas[at]!.role !== "retired");
    const { fault, window = 1 } = replicas.find(({ role }) => role !== "retired")?.epoch ?? cluster.genesis;
    show({ members, fault, window, pids: new Map() });
    const stopped = await Promise.race([stop.requested, ...ends]);
    if (stopped?.failure !== undefined) throw stopped.failure;
    io.stderr("quorate: stopping\n");
  } finally {
    // Replicas warn about lost links while the others stop.
    for (const logger of logs) logger.setLevel("error");
    await Promise.race([Promise.all(replicas.map((replica) => replica.close())), stop.killRequested]);
  }
}
