// The Cluster and Maintenance services. The cluster has no leader, and `quorate member` changes its members.
import { createHash } from "node:crypto";
import { setImmediate } from "node:timers/promises";
import { currentBackup, printAddress } from "@quorate/server";
import { UNBOUNDED } from "../module/key-range.ts";
import { fieldIn, itemsIn, keyValueIn, numberIn } from "../replies.ts";
import { bytesOfText, type Int64, numberOf } from "../wire/messages.ts";
import { etcdError, Status } from "../wire/status.ts";
import { type Context, checkNeed, type Handler, revisionOf, withRequest } from "./handler.ts";
import { readInSlices } from "./slices.ts";

/** The version of etcd's API that the server reports. Kubernetes chooses its features by this version. */
export const ETCD_VERSION = "3.7.0";

const NOSPACE = 1;
const ACTIVATE = 1;

/**
 * The backup that the Snapshot method streams is padded to a multiple of this size, because `etcdctl snapshot save` expects whole
 * sectors, followed by their SHA-256 hash. A Quorate backup ends with such a hash too.
 */
const SECTOR_BYTES = 512;
const HASH_BYTES = 32;
const BLOB_BYTES = 1024 * 1024;

const headerOf = ({ caller, server }: Context): object => server.header(revisionOf(server, caller.tenant));

const unsupported = (todo: string): Handler => withRequest(() => Promise.reject(new Status("UNIMPLEMENTED", todo)));

async function memberList({ linearizable }: { readonly linearizable: boolean }, context: Context): Promise<object> {
  const { callers, memberId, replica, urls } = context.server;
  if (linearizable) await callers.read(context.call, ["USER.REVISION"]);
  const members = replica.epoch.members.map(async (member) => {
    const peer = replica.addressOf(member);
    const client = await urls.of(member, context.caller.user);
    return {
      ID: memberId(member.number),
      name: member.name,
      peerURLs: peer === undefined ? [] : [`https://${printAddress(peer)}`],
      clientURLs: client === undefined ? [] : [client],
    };
  });
  return { header: headerOf(context), members: await Promise.all(members) };
}

async function status(_: unknown, { caller, server }: Context): Promise<object> {
  const { memberId, replica } = server;
  const reply = await caller.run(["ETCD.STATUS"], "stale");
  const [revision, keyBytes, historyBytes] = ["revision", "key-bytes", "history-bytes"].map((name) =>
    numberIn(fieldIn(reply, name)),
  );
  const { epoch, members } = replica.status();
  const { ready, why } = replica.ready();
  // Programs consider a member without a leader unhealthy. So the connected member with the lowest number is reported as the
  // leader.
  const leader = Math.min(...members.filter(({ up }) => up).map(({ number }) => number));
  const dbSize = keyBytes! + historyBytes!;
  return {
    header: server.header(revision!),
    ...{ version: ETCD_VERSION, storageVersion: ETCD_VERSION, dbSize, dbSizeInUse: dbSize },
    ...{ raftIndex: replica.appliedIndex, raftAppliedIndex: replica.appliedIndex, raftTerm: epoch + 1 },
    // Tenants learn nothing about the disk.
    dbSizeQuota: caller.tenant === 0 ? server.quotaOf(dbSize) : undefined,
    leader: ready && leader !== Infinity ? memberId(leader) : 0,
    errors: ready ? [] : [etcdError("noQuorum").message, why],
    isLearner: replica.role !== "member",
  };
}

/**
 * Implements the Alarm method, which reports NOSPACE while the replica is out of space. The alarm clears by itself when its cause
 * is gone.
 */
async function alarm({ action }: { readonly action: number }, context: Context): Promise<object> {
  const { memberId, replica } = context.server;
  if (action === ACTIVATE) throw new Status("UNIMPLEMENTED", "only replicas raise alarms; see quorate explain");
  const isFull = action === 0 && (replica.pressure !== "none" || replica.isFull);
  return {
    header: headerOf(context),
    alarms: isFull ? [{ memberID: memberId(replica.number ?? 0), alarm: NOSPACE }] : [],
  };
}

/**
 * Implements etcd's methods Hash and HashKV. The hash covers the keys as of one revision, but not their history. All replicas
 * remove compacted history in the same commit, but they apply that commit at different times, so hashes of the history could
 * differ.
 */
async function hash({ revision: wanted }: { readonly revision: Int64 }, context: Context): Promise<object> {
  const digest = createHash("sha256");
  const all = bytesOfText(UNBOUNDED);
  const range = { key: all, rangeEnd: all, limit: 0, revision: wanted, countOnly: false, keysOnly: false };
  const { revision } = await readInSlices({ ...range, serializable: false }, context, (keyValues) => {
    for (const item of itemsIn(keyValues)) {
      const { value, ...fields } = keyValueIn(item)!;
      digest.update(JSON.stringify([fields, value.length])).update(value, "latin1");
    }
  });
  const compactRevision = numberIn(fieldIn(await context.caller.run(["ETCD.STATUS"], "stale"), "compacted"));
  const header = context.server.header(revision);
  return { header, hash: digest.digest().readUInt32BE(), compactRevision, hashRevision: numberOf(wanted) || revision };
}

/** Streams a backup of the whole cluster, for `quorate restore`. */
async function snapshot(_: unknown, context: Context): Promise<object> {
  const { call, caller, server } = context;
  const check = (): void => {
    if (!caller.signIn.isValid) throw etcdError("invalidToken");
    checkNeed(context);
  };
  const outcome = await currentBackup(server.replica, { check });
  if (outcome.kind === "unconfirmed")
    throw new Status(
      "UNAVAILABLE",
      `this replica cannot confirm that it has all writes (${outcome.error.code}); use another one, or accept missing writes with quorate backup --stale`,
    );
  if (outcome.kind === "unavailable")
    throw new Status(
      "UNAVAILABLE",
      "this replica has no data that it trusts, or sends too many backups; use another one",
    );
  const { backup } = outcome;
  const digest = createHash("sha256");
  let tail = Buffer.alloc(0);
  let length = 0;
  try {
    for (const piece of backup.bytes) {
      tail = Buffer.concat([tail, piece]);
      while (tail.length > HASH_BYTES) {
        const blob = tail.subarray(0, Math.min(BLOB_BYTES, tail.length - HASH_BYTES));
        [tail, length] = [tail.subarray(blob.length), length + blob.length];
        digest.update(blob);
        // The size is not known in advance.
        call.send({ blob, remainingBytes: HASH_BYTES, version: ETCD_VERSION });
        await Promise.all([call.drained(), setImmediate()]);
      }
    }
  } finally {
    backup.close();
  }
  const padding = Buffer.alloc((SECTOR_BYTES - (length % SECTOR_BYTES)) % SECTOR_BYTES);
  return { blob: Buffer.concat([padding, digest.update(padding).digest()]), version: ETCD_VERSION };
}

export const CLUSTER: Readonly<Record<string, Handler>> = {
  MemberList: withRequest(memberList),
  MemberAdd: unsupported("add a member with quorate member add"),
  MemberRemove: unsupported("remove a member with quorate member remove"),
  MemberUpdate: unsupported("change the address of a member with quorate member set"),
  MemberPromote: unsupported("a joining member gets its seat by itself; see quorate member list"),
  Status: withRequest(status),
  Alarm: withRequest(alarm),
  // The store reuses its free pages.
  Defragment: withRequest(async (_, context) => ({ header: headerOf(context) })),
  Hash: withRequest(hash),
  HashKV: withRequest(hash),
  Snapshot: withRequest(snapshot),
  MoveLeader: unsupported("the cluster has no leader; stop any member without preparation"),
  Downgrade: unsupported("a raised feature level cannot be lowered; see quorate level"),
};
