// Sends a request to replicas until f + 1 give the same answer: at least one of these replicas is correct. It starts with
// f + 1 replicas, and adds another whenever one is slow, fails or differs.
import { type Deadline, sleep } from "../base/clock.ts";
import type { Replica } from "./replicas.ts";

export type ReplicaAnswer<T> =
  /** The replica has answered. Answers are compared by `text`, which is the same for equal answers. */
  | { readonly kind: "answer"; readonly value: T; readonly text: string }
  | { readonly kind: "none"; readonly reason: string };

export type Agreement<T> =
  | { readonly kind: "agreed"; readonly value: T }
  | {
      readonly kind: "disagreed";
      /** The text of each replica's answer, or the reason why it gave none. */
      readonly answers: readonly { readonly url: string; readonly answer: string }[];
      /** The number of replicas that answered. */
      readonly answered: number;
    };

export interface AgreementOptions {
  readonly replicas: readonly Replica[];
  /** The number of equal answers that are needed: f + 1, for f tolerated Byzantine replicas. */
  readonly needed: number;
  /** How long the client waits for an answer to a request before it also sends the request to one more replica. */
  readonly hedgeMs: number;
  readonly deadline: Deadline;
}

export async function agree<T>(
  request: (replica: Replica) => Promise<ReplicaAnswer<T>>,
  { replicas, needed, hedgeMs, deadline }: AgreementOptions,
): Promise<Agreement<T>> {
  const answers = new Map<Replica, ReplicaAnswer<T>>();
  const remaining = [...replicas];
  const requests = new Set<Promise<void>>();
  const requestNext = (): void => {
    const replica = remaining.shift();
    if (replica === undefined) return;
    // The request can throw, because a deeply nested answer cannot be converted to text.
    const answered = request(replica).catch((error): ReplicaAnswer<T> => ({ kind: "none", reason: error.message }));
    const running = answered.then((answer) => {
      answers.set(replica, answer);
      requests.delete(running);
    });
    requests.add(running);
  };
  for (let count = 0; count < needed; count++) requestNext();
  while (requests.size > 0 && !deadline.isOver) {
    const answersBefore = answers.size;
    const done = new AbortController();
    const hedge = sleep(Math.min(hedgeMs, deadline.remainingMs), done.signal);
    await Promise.race([...requests, hedge]).finally(() => done.abort());
    const best = mostCommon(answers);
    if (best.count >= needed) return { kind: "agreed", value: best.value! };
    if (answers.size === answersBefore || requests.size + best.count < needed) requestNext();
  }
  return {
    kind: "disagreed",
    answers: [...answers].map(([{ url }, answer]) => ({
      url,
      answer: answer.kind === "answer" ? answer.text : answer.reason,
    })),
    answered: [...answers.values()].filter(({ kind }) => kind === "answer").length,
  };
}

function mostCommon<T>(answers: ReadonlyMap<Replica, ReplicaAnswer<T>>): {
  readonly count: number;
  readonly value?: T;
} {
  const groups = new Map<string, { count: number; value: T }>();
  for (const answer of answers.values()) {
    if (answer.kind === "none") continue;
    const group = groups.get(answer.text);
    if (group === undefined) groups.set(answer.text, { count: 1, value: answer.value });
    else group.count++;
  }
  return [...groups.values()].reduce((a, b) => (b.count > a.count ? b : a), { count: 0 } as {
    count: number;
    value: T;
  });
}
