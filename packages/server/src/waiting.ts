// How servers wait for a replica that cannot serve yet, so that clients see a delay instead of an error.
import { type Reply, refusalCode } from "@quorate/machine";
import type { ReplicaApi } from "./replica-api.ts";

const READY_CHECK_MS = 10;
const PAUSE_MS_MIN = 10;
const PAUSE_MS_MAX = 250;

/**
 * The default for how long a server that has just started lets clients wait for its replica to become ready. It is less than the
 * time-outs of client libraries.
 */
export const OPENING_MS = 3000;

/** Tracks the period from the start of a server until its replica is ready for the first time. */
export class Opening {
  isOver = false;
  readonly #end = Promise.withResolvers<void>();
  readonly over: Promise<void> = this.#end.promise;
  #checking: NodeJS.Timeout | undefined;

  /**
   * Starts polling whether the replica is ready. Call it when the server listens. The promise `over` resolves when the replica is
   * ready, or after `msMax` milliseconds at the latest.
   */
  begin(replica: Pick<ReplicaApi, "ready">, msMax: number): void {
    const until = performance.now() + msMax;
    const check = (): void => {
      if (performance.now() >= until || replica.ready().ready) this.end();
    };
    this.#checking = setInterval(check, READY_CHECK_MS).unref();
    check();
  }

  end(): void {
    this.isOver = true;
    clearInterval(this.#checking);
    this.#end.resolve();
  }
}

const PASSING: ReadonlySet<string> = new Set(["NOQUORUM", "LOADING", "OVERLOADED"]);

/** Whether a server or the kernel has refused a command for now: it has not run, and may succeed a moment later. */
export const isPassingRefusal = (reply: Reply): boolean => PASSING.has(refusalCode(reply));

/**
 * Retries a refused command with growing pauses, for clients that never retry. Resolves with the first reply for which
 * `isPassing` is false, or with the last refusal when `mayWait` returns false.
 */
export async function repeatRefused(
  refusal: Reply,
  attempt: () => Promise<Reply> | Reply,
  mayWait: () => boolean,
  isPassing: (reply: Reply) => boolean,
): Promise<Reply> {
  let reply = refusal;
  for (let ms = PAUSE_MS_MIN; isPassing(reply) && mayWait(); ms = Math.min(PAUSE_MS_MAX, 2 * ms)) {
    await new Promise((resolve) => setTimeout(resolve, ms));
    if (mayWait()) reply = await attempt();
  }
  return reply;
}
