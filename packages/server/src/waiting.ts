// How servers wait for a replica that cannot serve yet, so that clients see a delay instead of an error.
import type { Reply } from "@quorate/machine";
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
  #resolve = (): void => {};
  readonly over: Promise<void> = new Promise((resolve) => {
    this.#resolve = resolve;
  });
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
    this.#resolve();
  }
}

/**
 * Whether a reply is a temporary refusal: the command was certainly not applied, and may succeed a moment later. Do not use this
 * test on the reply of a script, because a script can return such an error after it has written data.
 */
export const isPassingRefusal = (reply: Reply): boolean =>
  reply.kind === "error" && /^(NOQUORUM|LOADING|OVERLOADED) /.test(reply.text);

/**
 * Retries a refused command with growing pauses, for clients that never retry. Resolves with the first reply that is not a
 * temporary refusal, or with the last refusal when `mayWait` returns false. The command must not run a script.
 */
export async function repeatRefused(
  refusal: Reply,
  attempt: () => Promise<Reply> | Reply,
  mayWait: () => boolean,
): Promise<Reply> {
  let reply = refusal;
  for (let ms = PAUSE_MS_MIN; isPassingRefusal(reply) && mayWait(); ms = Math.min(PAUSE_MS_MAX, 2 * ms)) {
    await new Promise((resolve) => setTimeout(resolve, ms));
    if (mayWait()) reply = await attempt();
  }
  return reply;
}
