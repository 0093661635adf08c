// The texts that begin with `etcdserver:` are etcd's, because its clients compare them. The code selects the status of gRPC.
import { type DeclaredErrors, declareErrors } from "@quorate/machine";

const WORDS = {
  emptyKey: "INVALID etcdserver: key is not provided",
  keyNotFound: "INVALID etcdserver: key not found",
  valueProvided: "INVALID etcdserver: value is provided",
  leaseProvided: "INVALID etcdserver: lease is provided",
  tooManyOperations: "INVALID etcdserver: too many operations in txn request",
  duplicateKey: "INVALID etcdserver: duplicate key given in txn request",
  invalidSort: "INVALID etcdserver: invalid sort option",
  tooLarge: "INVALID etcdserver: request is too large",
  compacted: "OUTOFRANGE etcdserver: mvcc: required revision has been compacted",
  futureRevision: "OUTOFRANGE etcdserver: mvcc: required revision is a future revision",
  leaseNotFound: "NOTFOUND etcdserver: requested lease not found",
  leaseExists: "PRECONDITION etcdserver: lease already exists",
  ttlTooLarge: "OUTOFRANGE etcdserver: too large lease TTL",
  denied: "NOPERM etcdserver: permission denied",
  userNotFound: "PRECONDITION etcdserver: user name not found",
  roleEmpty: "INVALID etcdserver: role name is empty",
  roleExists: "PRECONDITION etcdserver: role name already exists",
  roleNotFound: "PRECONDITION etcdserver: role name not found",
  roleNotGranted: "PRECONDITION etcdserver: role is not granted to the user",
  permissionNotGranted: "PRECONDITION etcdserver: permission is not granted to the role",
  invalidAuthChange: "INVALID etcdserver: invalid auth management",
  usersChanged: "INVALID etcdserver: revision of auth store is old",

  keyTooLong: "INVALID a key or the name of a role has more than {0} bytes; use a shorter one",
  tooManyDeletions: "OVERLOADED {0} large deletions are pending; the command was not applied; send it again later",
  coveredByDeletion:
    "OVERLOADED a large deletion of these keys is pending; the command was not applied; send it again later",
  unknownDeletion: "UNAVAILABLE the number of keys of this deletion is not known; only recent large deletions have one",
  tooManyRoles: "EXHAUSTED at most {0} roles may exist, with {1} permissions each, and a user may have {2}; remove one",
  notReadOnly: "INVALID ETCD.TXN_RO runs only RANGE and TXN; use ETCD.TXN",
  invalidToken: "INVALID give the SHA-256 hash of a token in hexadecimal, as a user that has signed in",
  importing: "UNAVAILABLE an import from etcd is not complete; wait for its end, or run quorate import again",
  notEmpty: "PRECONDITION the store has keys, leases or a higher revision than the source; import into a new cluster",
  otherImport: "PRECONDITION this import has ended, or another one has replaced it; run quorate import again",
  importOrder: "INVALID the revisions of an import do not fit those of the store; run quorate import again",
} as const;

export const errors: DeclaredErrors<typeof WORDS> = declareErrors("etcd", WORDS);
