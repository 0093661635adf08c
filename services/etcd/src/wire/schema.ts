// The messages and methods of etcd's API, version 3.7. Names and numbers are those of its published interface.
import type { Need } from "@quorate/server";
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
 * The fields of each protobuf message. The number of a field is that of the previous field plus one, unless `=` gives its number.
 * Messages with the same fields share an entry. Requests omit the fields that the server ignores.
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
type Row = readonly [need: Need, request: MessageName, response: MessageName, ...gatewayPaths: string[]];

const lease = (name: string): readonly string[] => [`lease/${name}`, `kv/lease/${name}`];

/**
 * The methods of each gRPC service. Each entry has the access that the method needs, its request and response messages, and its
 * paths in the JSON gateway, relative to `/v3/`.
 */
const SERVICES = {
  "etcdserverpb.KV": {
    Range: ["rules", "RangeRequest", "RangeResponse", "kv/range"],
    RangeStream: ["rules", "RangeRequest", "RangeStreamResponse"],
    Put: ["rules", "PutRequest", "PutResponse", "kv/put"],
    DeleteRange: ["rules", "DeleteRequest", "DeleteResponse", "kv/deleterange"],
    Txn: ["rules", "TxnRequest", "TxnResponse", "kv/txn"],
    Compact: ["rules", "CompactRequest", "Done", "kv/compaction"],
  },
  "etcdserverpb.Watch": { Watch: ["rules", "WatchRequest", "WatchResponse", "watch"] },
  "etcdserverpb.Lease": {
    LeaseGrant: ["rules", "GrantRequest", "LeaseResponse", "lease/grant"],
    LeaseRevoke: ["rules", "LeaseId", "Done", ...lease("revoke")],
    LeaseKeepAlive: ["rules", "LeaseId", "LeaseResponse", "lease/keepalive"],
    LeaseTimeToLive: ["rules", "TimeToLiveRequest", "TimeToLiveResponse", ...lease("timetolive")],
    LeaseLeases: ["rules", "Empty", "LeasesResponse", ...lease("leases")],
  },
  "etcdserverpb.Cluster": {
    MemberAdd: ["sign-in", "Empty", "Done", "cluster/member/add"],
    MemberRemove: ["sign-in", "Empty", "Done", "cluster/member/remove"],
    MemberUpdate: ["sign-in", "Empty", "Done", "cluster/member/update"],
    MemberList: ["sign-in", "MembersRequest", "MembersResponse", "cluster/member/list"],
    MemberPromote: ["sign-in", "Empty", "Done", "cluster/member/promote"],
  },
  "etcdserverpb.Maintenance": {
    Alarm: ["sign-in", "AlarmRequest", "AlarmResponse", "maintenance/alarm"],
    Status: ["rules", "Empty", "StatusResponse", "maintenance/status"],
    Defragment: ["replica-admin", "Empty", "Done", "maintenance/defragment"],
    Hash: ["rules", "HashRequest", "HashResponse", "maintenance/hash"],
    HashKV: ["rules", "HashRequest", "HashResponse", "maintenance/hashkv"],
    Snapshot: ["cluster-admin", "Empty", "SnapshotResponse", "maintenance/snapshot"],
    MoveLeader: ["sign-in", "Empty", "Done", "maintenance/transfer-leadership"],
    Downgrade: ["sign-in", "Empty", "Done", "maintenance/downgrade"],
  },
  "etcdserverpb.Auth": {
    AuthEnable: ["rules", "Empty", "Done", "auth/enable"],
    AuthDisable: ["rules", "Empty", "Done", "auth/disable"],
    AuthStatus: ["sign-in", "Empty", "AuthStatusResponse", "auth/status"],
    Authenticate: ["none", "Password", "TokenResponse", "auth/authenticate"],
    UserAdd: ["rules", "UserAddRequest", "Done", "auth/user/add"],
    UserGet: ["rules", "Name", "RolesResponse", "auth/user/get"],
    UserList: ["rules", "Empty", "UsersResponse", "auth/user/list"],
    UserDelete: ["rules", "Name", "Done", "auth/user/delete"],
    UserChangePassword: ["rules", "Password", "Done", "auth/user/changepw"],
    UserGrantRole: ["rules", "GrantRoleRequest", "Done", "auth/user/grant"],
    UserRevokeRole: ["rules", "RevokeRoleRequest", "Done", "auth/user/revoke"],
    RoleAdd: ["rules", "Name", "Done", "auth/role/add"],
    RoleGet: ["rules", "Role", "PermissionsResponse", "auth/role/get"],
    RoleList: ["rules", "Empty", "RolesResponse", "auth/role/list"],
    RoleDelete: ["rules", "Role", "Done", "auth/role/delete"],
    RoleGrantPermission: ["rules", "PermitRequest", "Done", "auth/role/grant"],
    RoleRevokePermission: ["rules", "ForbidRequest", "Done", "auth/role/revoke"],
  },
  "v3lockpb.Lock": {
    Lock: ["rules", "LockRequest", "LockResponse", "lock/lock"],
    Unlock: ["rules", "UnlockRequest", "Done", "lock/unlock"],
  },
  "v3electionpb.Election": {
    Campaign: ["rules", "LockRequest", "CampaignResponse", "election/campaign"],
    Proclaim: ["rules", "ProclaimRequest", "Done", "election/proclaim"],
    Leader: ["rules", "LockRequest", "LeaderResponse", "election/leader"],
    Observe: ["rules", "LockRequest", "LeaderResponse", "election/observe"],
    Resign: ["rules", "ProclaimRequest", "Done", "election/resign"],
  },
} satisfies Record<string, Record<string, Row>>;

/** The methods whose responses are streams. */
const STREAMS = ["RangeStream", "Watch", "LeaseKeepAlive", "Snapshot", "Observe"];

export interface Method {
  readonly name: string;
  readonly need: Need;
  /** The HTTP/2 path of the method in gRPC. */
  readonly path: string;
  readonly gatewayPaths: readonly string[];
  readonly request: protobuf.Type;
  readonly response: protobuf.Type;
  readonly isStream: boolean;
}

/**
 * Parses a field list of `MESSAGES` into protobuf field definitions. Code uses the field names in camel case. The JSON gateway
 * accepts both camel case and the spelling of the list, and writes the spelling of the list.
 */
function fieldsOf(list: string): Record<string, protobuf.IField> {
  let id = 0;
  const fields = [...list.matchAll(/\b(\w{1,64})(\[\])? (\w+)(?:=(\d+))?/g)].map(
    ([, type, isList, name = "", number]) => {
      id = number === undefined ? id + 1 : Number(number);
      const field = { type, id, jsonName: name, ...(isList && { rule: "repeated" }) };
      return [name.replace(/_(.)/g, (_, letter: string) => letter.toUpperCase()), field];
    },
  );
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
    Object.entries<Row>(methods).map(([name, [need, request, response, ...paths]]): [string, Method] => [
      name,
      {
        name,
        need,
        path: `/${service}/${name}`,
        gatewayPaths: paths.map((path) => `/v3/${path}`),
        request: root.lookupType(request),
        response: root.lookupType(response),
        isStream: STREAMS.includes(name),
      },
    ]),
  ),
);

/** The methods of gRPC's health service. They are not part of etcd's API, and need no sign-in. */
export const HEALTH_METHODS: readonly Method[] = ["Check", "Watch"].map((name) => ({
  name: `Health${name}`,
  need: "none",
  path: `/grpc.health.v1.Health/${name}`,
  gatewayPaths: [],
  request: root.lookupType("HealthRequest"),
  response: root.lookupType("HealthResponse"),
  isStream: name === "Watch",
}));
