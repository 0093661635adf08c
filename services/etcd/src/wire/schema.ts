// The messages and methods of etcd's API, version 3.7. Names and numbers are those of its published interface.
import protobuf from "protobufjs/light.js";

const ENUMERATIONS = {
  SortOrder: "NONE ASCEND DESCEND",
  SortTarget: "KEY VERSION CREATE MOD VALUE",
  CompareResult: "EQUAL GREATER LESS NOT_EQUAL",
  CompareTarget: "VERSION CREATE MOD VALUE LEASE",
  EventType: "PUT DELETE",
  Filter: "NOPUT NODELETE",
  AlarmAction: "GET ACTIVATE DEACTIVATE",
  AlarmType: "NONE NOSPACE CORRUPT",
  PermissionType: "READ WRITE READWRITE",
  Serving: "UNKNOWN SERVING NOT_SERVING SERVICE_UNKNOWN",
};

/**
 * Fields have the number after that of the field before, unless `=` gives one. Messages with the same fields share an entry, and
 * requests lack the fields that the server ignores.
 */
const MESSAGES = {
  Empty: "",
  Header: "uint64 cluster_id, uint64 member_id, int64 revision, uint64 raft_term",
  Done: "Header header",
  KeyValue: "bytes key, int64 create_revision, int64 mod_revision, int64 version, bytes value, int64 lease",

  RangeRequest: `bytes key, bytes range_end, int64 limit, int64 revision, SortOrder sort_order, SortTarget sort_target,
    bool serializable, bool keys_only, bool count_only, int64 min_mod_revision, int64 max_mod_revision,
    int64 min_create_revision, int64 max_create_revision`,
  RangeResponse: "Header header, KeyValue[] kvs, bool more, int64 count",
  RangeStreamResponse: "RangeResponse range_response",
  PutRequest: "bytes key, bytes value, int64 lease, bool prev_kv, bool ignore_value, bool ignore_lease",
  PutResponse: "Header header, KeyValue prev_kv",
  DeleteRequest: "bytes key, bytes range_end, bool prev_kv",
  DeleteResponse: "Header header, int64 deleted, KeyValue[] prev_kvs",
  Compare: `CompareResult result, CompareTarget target, bytes key, int64 version, int64 create_revision, int64 mod_revision,
    bytes value, int64 lease, bytes range_end=64`,
  RequestOp:
    "RangeRequest request_range, PutRequest request_put, DeleteRequest request_delete_range, TxnRequest request_txn",
  ResponseOp: `RangeResponse response_range, PutResponse response_put, DeleteResponse response_delete_range,
    TxnResponse response_txn`,
  TxnRequest: "Compare[] compare, RequestOp[] success, RequestOp[] failure",
  TxnResponse: "Header header, bool succeeded, ResponseOp[] responses",
  CompactRequest: "int64 revision, bool physical",

  Event: "EventType type, KeyValue kv, KeyValue prev_kv",
  WatchCreate: `bytes key, bytes range_end, int64 start_revision, bool progress_notify, Filter[] filters, bool prev_kv,
    int64 watch_id, bool fragment`,
  WatchCancel: "int64 watch_id",
  WatchRequest: "WatchCreate create_request, WatchCancel cancel_request, Empty progress_request",
  WatchResponse: `Header header, int64 watch_id, bool created, bool canceled, int64 compact_revision, string cancel_reason,
    bool fragment, Event[] events=11`,

  LeaseId: "int64 ID",
  GrantRequest: "int64 TTL, int64 ID",
  LeaseResponse: "Header header, int64 ID, int64 TTL",
  TimeToLiveRequest: "int64 ID, bool keys",
  TimeToLiveResponse: "Header header, int64 ID, int64 TTL, int64 grantedTTL, bytes[] keys",
  LeasesResponse: "Header header, LeaseId[] leases",

  Member: "uint64 ID, string name, string[] peerURLs, string[] clientURLs, bool isLearner",
  MembersRequest: "bool linearizable",
  MembersResponse: "Header header, Member[] members",
  StatusResponse: `Header header, string version, int64 dbSize, uint64 leader, uint64 raftIndex, uint64 raftTerm,
    uint64 raftAppliedIndex, string[] errors, int64 dbSizeInUse, bool isLearner, string storageVersion, int64 dbSizeQuota`,
  AlarmRequest: "AlarmAction action",
  Alarm: "uint64 memberID, AlarmType alarm",
  AlarmResponse: "Header header, Alarm[] alarms",
  HashRequest: "int64 revision",
  HashResponse: "Header header, uint32 hash, int64 compact_revision, int64 hash_revision",
  SnapshotResponse: "Header header, uint64 remaining_bytes, bytes blob, string version",

  HealthRequest: "string service",
  HealthResponse: "Serving status",

  Name: "string name",
  Role: "string role",
  Password: "string name, string password, string hashedPassword",
  UserOptions: "bool no_password",
  UserAddRequest: "string name, string password, UserOptions options, string hashedPassword",
  GrantRoleRequest: "string user, string role",
  RevokeRoleRequest: "string name, string role",
  Permission: "PermissionType permType, bytes key, bytes range_end",
  PermitRequest: "string name, Permission perm",
  ForbidRequest: "string role, bytes key, bytes range_end",
  AuthStatusResponse: "Header header, bool enabled, uint64 authRevision",
  TokenResponse: "Header header, string token",
  RolesResponse: "Header header, string[] roles",
  UsersResponse: "Header header, string[] users",
  PermissionsResponse: "Header header, Permission[] perm",

  LockRequest: "bytes name, int64 lease, bytes value",
  LockResponse: "Header header, bytes key",
  UnlockRequest: "bytes key",
  LeaderKey: "bytes name, bytes key, int64 rev, int64 lease",
  CampaignResponse: "Header header, LeaderKey leader",
  ProclaimRequest: "LeaderKey leader, bytes value",
  LeaderResponse: "Header header, KeyValue kv",
};

type MessageName = keyof typeof MESSAGES;
type Row = readonly [request: MessageName, response: MessageName, ...gatewayPaths: string[]];

const lease = (name: string): readonly string[] => [`lease/${name}`, `kv/lease/${name}`];

/** The paths of the gateway are below `/v3/`. */
const SERVICES = {
  "etcdserverpb.KV": {
    Range: ["RangeRequest", "RangeResponse", "kv/range"],
    RangeStream: ["RangeRequest", "RangeStreamResponse"],
    Put: ["PutRequest", "PutResponse", "kv/put"],
    DeleteRange: ["DeleteRequest", "DeleteResponse", "kv/deleterange"],
    Txn: ["TxnRequest", "TxnResponse", "kv/txn"],
    Compact: ["CompactRequest", "Done", "kv/compaction"],
  },
  "etcdserverpb.Watch": { Watch: ["WatchRequest", "WatchResponse", "watch"] },
  "etcdserverpb.Lease": {
    LeaseGrant: ["GrantRequest", "LeaseResponse", "lease/grant"],
    LeaseRevoke: ["LeaseId", "Done", ...lease("revoke")],
    LeaseKeepAlive: ["LeaseId", "LeaseResponse", "lease/keepalive"],
    LeaseTimeToLive: ["TimeToLiveRequest", "TimeToLiveResponse", ...lease("timetolive")],
    LeaseLeases: ["Empty", "LeasesResponse", ...lease("leases")],
  },
  "etcdserverpb.Cluster": {
    MemberAdd: ["Empty", "Done", "cluster/member/add"],
    MemberRemove: ["Empty", "Done", "cluster/member/remove"],
    MemberUpdate: ["Empty", "Done", "cluster/member/update"],
    MemberList: ["MembersRequest", "MembersResponse", "cluster/member/list"],
    MemberPromote: ["Empty", "Done", "cluster/member/promote"],
  },
  "etcdserverpb.Maintenance": {
    Alarm: ["AlarmRequest", "AlarmResponse", "maintenance/alarm"],
    Status: ["Empty", "StatusResponse", "maintenance/status"],
    Defragment: ["Empty", "Done", "maintenance/defragment"],
    Hash: ["HashRequest", "HashResponse", "maintenance/hash"],
    HashKV: ["HashRequest", "HashResponse", "maintenance/hashkv"],
    Snapshot: ["Empty", "SnapshotResponse", "maintenance/snapshot"],
    MoveLeader: ["Empty", "Done", "maintenance/transfer-leadership"],
    Downgrade: ["Empty", "Done", "maintenance/downgrade"],
  },
  "etcdserverpb.Auth": {
    AuthEnable: ["Empty", "Done", "auth/enable"],
    AuthDisable: ["Empty", "Done", "auth/disable"],
    AuthStatus: ["Empty", "AuthStatusResponse", "auth/status"],
    Authenticate: ["Password", "TokenResponse", "auth/authenticate"],
    UserAdd: ["UserAddRequest", "Done", "auth/user/add"],
    UserGet: ["Name", "RolesResponse", "auth/user/get"],
    UserList: ["Empty", "UsersResponse", "auth/user/list"],
    UserDelete: ["Name", "Done", "auth/user/delete"],
    UserChangePassword: ["Password", "Done", "auth/user/changepw"],
    UserGrantRole: ["GrantRoleRequest", "Done", "auth/user/grant"],
    UserRevokeRole: ["RevokeRoleRequest", "Done", "auth/user/revoke"],
    RoleAdd: ["Name", "Done", "auth/role/add"],
    RoleGet: ["Role", "PermissionsResponse", "auth/role/get"],
    RoleList: ["Empty", "RolesResponse", "auth/role/list"],
    RoleDelete: ["Role", "Done", "auth/role/delete"],
    RoleGrantPermission: ["PermitRequest", "Done", "auth/role/grant"],
    RoleRevokePermission: ["ForbidRequest", "Done", "auth/role/revoke"],
  },
  "v3lockpb.Lock": {
    Lock: ["LockRequest", "LockResponse", "lock/lock"],
    Unlock: ["UnlockRequest", "Done", "lock/unlock"],
  },
  "v3electionpb.Election": {
    Campaign: ["LockRequest", "CampaignResponse", "election/campaign"],
    Proclaim: ["ProclaimRequest", "Done", "election/proclaim"],
    Leader: ["LockRequest", "LeaderResponse", "election/leader"],
    Observe: ["LockRequest", "LeaderResponse", "election/observe"],
    Resign: ["ProclaimRequest", "Done", "election/resign"],
  },
} satisfies Record<string, Record<string, Row>>;

/** Their responses are streams. */
const STREAMS = ["RangeStream", "Watch", "LeaseKeepAlive", "Snapshot", "Observe"];

export interface Method {
  readonly name: string;
  /** For gRPC. */
  readonly path: string;
  readonly gatewayPaths: readonly string[];
  readonly request: protobuf.Type;
  readonly response: protobuf.Type;
  readonly isStream: boolean;
}

/** Code uses the names in camel case. The gateway accepts both forms, and writes the one of the list. */
function fieldsOf(list: string): Record<string, protobuf.IField> {
  let id = 0;
  const fields = [...list.matchAll(/(\w+)(\[\])? (\w+)(?:=(\d+))?/g)].map(([, type, isList, name = "", number]) => {
    id = number === undefined ? id + 1 : Number(number);
    const field = { type, id, jsonName: name, ...(isList && { rule: "repeated" }) };
    return [name.replace(/_(.)/g, (_, letter: string) => letter.toUpperCase()), field];
  });
  return Object.fromEntries(fields);
}

const valuesOf = (list: string): Record<string, number> =>
  Object.fromEntries(list.split(" ").map((name, number) => [name, number]));

const root = protobuf.Root.fromJSON({
  nested: Object.fromEntries([
    ...Object.entries(ENUMERATIONS).map(([name, list]) => [name, { values: valuesOf(list) }]),
    ...Object.entries(MESSAGES).map(([name, list]) => [name, { fields: fieldsOf(list) }]),
  ]),
});

export const METHODS: ReadonlyMap<string, Method> = new Map(
  Object.entries(SERVICES).flatMap(([service, methods]) =>
    Object.entries<Row>(methods).map(([name, [request, response, ...paths]]): [string, Method] => [
      name,
      {
        name,
        path: `/${service}/${name}`,
        gatewayPaths: paths.map((path) => `/v3/${path}`),
        request: root.lookupType(request),
        response: root.lookupType(response),
        isStream: STREAMS.includes(name),
      },
    ]),
  ),
);

/** The health service of gRPC. It is no part of etcd's API, and needs no sign-in. */
export const HEALTH_METHODS: readonly Method[] = ["Check", "Watch"].map((name) => ({
  name: `Health${name}`,
  path: `/grpc.health.v1.Health/${name}`,
  gatewayPaths: [],
  request: root.lookupType("HealthRequest"),
  response: root.lookupType("HealthResponse"),
  isStream: name === "Watch",
}));
