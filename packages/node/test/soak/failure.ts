// A request without a result. Each client translates its errors into this one.
import { IndeterminateError, RejectedError } from "@quorate/client";

/** The codes that a fault can cause. `CONNECTION` stands for a connection that has failed or ended. */
const OF_FAULTS = /^(CONNECTION|DISAGREEMENT|INDETERMINATE|LOADING|NOQUORUM|OVERLOADED|REJECTED|TIMEOUT|UNAVAILABLE)$/;

export class Failure extends Error {
  /** As in a history. `fail`: it was not applied, and never will be. `info`: the outcome is unknown. */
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

  /** A member that leaves loses the users that are bound to it. */
  get isOfAccess(): boolean {
    return /^(NOAUTH|NOPERM|WRONGPASS)$/.test(this.code);
  }
}

/** Throws other errors again. */
export function failureOf(error: unknown): Failure {
  if (error instanceof Failure) return error;
  if (error instanceof RejectedError) return new Failure("fail", error.code, error.message);
  if (error instanceof IndeterminateError) return new Failure("info", error.code, error.message);
  throw error;
}
