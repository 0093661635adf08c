// The errors of gRPC. Texts that begin with `etcdserver:` are etcd's, because its clients compare them.
import { type ByteString, textOf } from "@quorate/machine";
import { splitError } from "@quorate/server";

export const CODES = {
  CANCELED: 1,
  UNKNOWN: 2,
  INVALID: 3,
  NOTFOUND: 5,
  DENIED: 7,
  EXHAUSTED: 8,
  PRECONDITION: 9,
  OUTOFRANGE: 11,
  UNIMPLEMENTED: 12,
  INTERNAL: 13,
  UNAVAILABLE: 14,
  UNAUTHENTICATED: 16,
} as const;

export class Status extends Error {
  override readonly name: string = "Status";
  readonly code: number;

  constructor(code: keyof typeof CODES | number, message: string) {
    super(message);
    this.code = typeof code === "number" ? code : CODES[code];
  }
}

const ERRORS = {
  denied: ["DENIED", "permission denied"],
  userEmpty: ["INVALID", "user name is empty"],
  invalidToken: ["UNAUTHENTICATED", "invalid auth token"],
  wrongPassword: ["INVALID", "authentication failed, invalid user ID or password"],
  authDisabled: ["PRECONDITION", "authentication is not enabled"],
  userExists: ["PRECONDITION", "user name already exists"],
  rootMissing: ["PRECONDITION", "root user does not exist"],
  rootRoleMissing: ["PRECONDITION", "root user does not have root role"],
  permissionMissing: ["INVALID", "permission not given"],
  noQuorum: ["UNAVAILABLE", "no leader"],
  timedOut: ["UNAVAILABLE", "request timed out"],
  stopped: ["UNAVAILABLE", "server stopped"],
  overloaded: ["EXHAUSTED", "too many requests"],
  noSpace: ["EXHAUSTED", "mvcc: database space exceeded"],
  canceled: ["CANCELED", "request canceled"],
} as const;

export function etcdError(name: keyof typeof ERRORS): Status {
  const [code, text] = ERRORS[name];
  return new Status(code, `etcdserver: ${text}`);
}

/** The etcd errors that correspond to errors of the kernel, keyed by the first word of the error reply. */
const OF_KERNEL: Readonly<Record<string, keyof typeof ERRORS>> = {
  NOPERM: "denied",
  NOAUTH: "invalidToken",
  NOQUORUM: "timedOut",
  LOADING: "timedOut",
  INDETERMINATE: "timedOut",
  OVERLOADED: "overloaded",
  OOM: "noSpace",
};
const CODES_OF_KERNEL: Readonly<Record<string, number>> = {
  ...CODES,
  ERR: CODES.INVALID,
  QUOTA: CODES.EXHAUSTED,
  LIMIT: CODES.EXHAUSTED,
};

/** Converts an error reply of the etcd module, the kernel or a connection to a gRPC status. */
export function statusOf(reply: ByteString): Status {
  const { code, message } = splitError(textOf(reply) ?? reply);
  const known = OF_KERNEL[code];
  return known === undefined ? new Status(CODES_OF_KERNEL[code] ?? CODES.UNKNOWN, message) : etcdError(known);
}
