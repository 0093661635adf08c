// A request without a result. Each client translates its errors into this one.
import { IndeterminateError, RejectedError } from "@quorate/client";

/** Matches the error codes that an injected fault can cause. `CONNECTION` stands for a connection that has failed or closed. */
const OF_FAULTS = /^(CONNECTION|DISAGREEMENT|INDETERMINATE|LOADING|NOQUORUM|OVERLOADED|REJECTED|TIMEOUT|UNAVAILABLE)$/;

export class Failure extends Error {
  /**
   * The outcome of the failed request, as it is recorded for the linearizability checker. With `fail`, the request was not
   * applied, and never will be. With `info`, the outcome is unknown.
   */
  readonly type: "fail" | "info";
  readonly code: string;

  constructor(type: Failure["type"], code: string, message: string) {
    super(message);
    this.type = type;
    this.code = code;
  }

  get isOfFault(): boolean {
    return OF_FAULTS.test(this.code);
  }

  /**
   * Whether this is an error of authentication or permissions. Such errors are expected when the soak removes a member, because
   * some users are bound to certain members, and cannot act through a member that has left the cluster.
   */
  get isOfAccess(): boolean {
    return /^(NOAUTH|NOPERM|WRONGPASS)$/.test(this.code);
  }
}

/** Converts a client's error into a `Failure`. Rethrows an error of any other type. */
export function failureOf(error: unknown): Failure {
  if (error instanceof Failure) return error;
  if (error instanceof RejectedError) return new Failure("fail", error.code, error.message);
  if (error instanceof IndeterminateError) return new Failure("info", error.code, error.message);
  throw error;
}
