// Three members that speak etcd's API: replicas of Quorate, or etcd itself as the control. They end with the scope of the test kit.
import { join } from "node:path";
import { endProcess, freePorts, startProcess, temporaryDirectory, waitUntil } from "@quorate/test-kit";
import { type ProcessCluster, startProcessCluster } from "@quorate/test-kit/process-cluster";
import { EtcdClient } from "../../src/wire/client.ts";
import { etcd } from "./tools.ts";

export interface Members {
  readonly urls: readonly string[];
  readonly pids: readonly number[];
  kill(index: number): Promise<void>;
  /** Shuts a member down gracefully. */
  stop(index: number): Promise<void>;
  /** Starts a member again, and resolves when it serves. */
  start(index: number): Promise<void>;
}

const INDEXES = [0, 1, 2];

/**
 * Starts three Quorate replicas that serve etcd's API. `entry` is the path of a bundle of the `quorate` command; by default, a
 * new bundle is built.
 */
export async function startQuorate(
  entry?: string,
  syncDelayMs = 0,
): Promise<Members & { readonly cluster: ProcessCluster; readonly redisUrl: string }> {
  const cluster = await startProcessCluster({
    etcd: true,
    syncDelayMs: () => syncDelayMs,
    flags: ["--etcd-progress", "1"],
    ...(entry && { entry }),
  });
  return {
    cluster,
    urls: INDEXES.map((index) => cluster.etcdUrl(index)),
    pids: INDEXES.map((index) => cluster.process(index).pid!),
    kill: (index) => cluster.kill(index),
    stop: (index) => cluster.stop(index),
    start: (index) => cluster.start(index),
    redisUrl: `redis://127.0.0.1:${cluster.redisPort(0)}`,
  };
}

/**
 * Starts three members of a real etcd, and lists the leader last. The members use TLS among themselves, as replicas of Quorate
 * do. With `hasTls`, their clients need TLS too, and the certificates are self-signed.
 */
export async function startEtcd({ hasTls = false } = {}): Promise<Members> {
  const ports = await freePorts(2 * INDEXES.length);
  const folder = temporaryDirectory("etcd");
  const peerOf = (index: number): string => `https://127.0.0.1:${ports[2 * index + 1]}`;
  const members = INDEXES.map((index) => {
    const url = `${hasTls ? "https" : "http"}://127.0.0.1:${ports[2 * index]}`;
    const command = [
      ...[etcd(), "--name", `e${index}`, "--data-dir", join(folder, `e${index}`), "--peer-auto-tls"],
      ...["--initial-cluster", INDEXES.map((each) => `e${each}=${peerOf(each)}`).join(",")],
      ...["--listen-client-urls", url, "--advertise-client-urls", url],
      ...["--listen-peer-urls", peerOf(index), "--initial-advertise-peer-urls", peerOf(index)],
      ...["--watch-progress-notify-interval", "1s", "--log-level", "error"],
      ...(hasTls ? ["--auto-tls"] : []),
    ];
    return { url, command, child: startProcess(command), isLeader: false };
  });
  for (const member of members) await waitUntil(() => hasLeader(member), `a leader of ${member.url}`, 60_000);
  members.sort((one, other) => Number(one.isLeader) - Number(other.isLeader));
  return {
    urls: members.map(({ url }) => url),
    pids: members.map(({ child }) => child.pid!),
    kill: (index) => endProcess(members[index]!.child, "SIGKILL"),
    stop: (index) => endProcess(members[index]!.child),
    start: async (index) => {
      const member = members[index]!;
      member.child = startProcess(member.command);
      await waitUntil(() => hasLeader(member), `a leader of ${member.url}`, 60_000);
    },
  };
}

async function hasLeader(member: { readonly url: string; isLeader: boolean }): Promise<boolean> {
  const client = await EtcdClient.connect({ url: member.url, tls: { rejectUnauthorized: false } }).catch(
    () => undefined,
  );
  type Status = { readonly leader: object; readonly header: { readonly memberId: object } };
  const status = await client?.call<Status>("Status", {}).catch(() => undefined);
  client?.close();
  member.isLeader = String(status?.leader) === String(status?.header.memberId);
  return status !== undefined && String(status.leader) !== "0";
}
