// Decides whether a read may have ended the replicas that failed while they had it. Such a read must not reach a third one.
//
// A reset of the network looks like the end of a replica at first. So a failure counts only while that process does not answer.
import type { Replica } from "./replica.ts";

const FAILURES_MAX = 2;

interface Failure {
  readonly replica: Replica;
  readonly runId: string;
}

const stands = ({ replica, runId }: Failure): boolean => replica.hasFailed || replica.runId !== runId;

export class Suspicion {
  #failures: readonly Failure[] = [];

  get forbidsRepeat(): boolean {
    return this.#failures.filter(stands).length >= FAILURES_MAX;
  }

  add(replica: Replica): void {
    const { runId } = replica;
    const others = this.#failures.filter((each) => each.replica !== replica || each.runId !== runId);
    this.#failures = [...others, { replica, runId }];
  }
}
