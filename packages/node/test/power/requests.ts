// Requests to a replica in this process: a line of words in, an outcome or a plain value out.
import { bytesOf, type Reply, utf8 } from "@quorate/machine";
import type { Outcome, RunningReplica, Submission } from "@quorate/server";
import { pause } from "@quorate/test-kit";

const DEADLINE_MS = 60_000;
const TIMEOUT_MS = 20_000;

export const wordsOf = (line: string): Uint8Array[] => line.split(" ").map((word) => bytesOf(utf8(word)));

export function write(replica: RunningReplica, line: string, session?: Submission["session"]): Promise<Outcome> {
  return withTimeout((answer) => {
    const submission = { words: wordsOf(line), notAfter: replica.now() + DEADLINE_MS, user: "", mayRide: true };
    replica.submit(session === undefined ? submission : { ...submission, session }, answer);
  });
}

/** Runs a command line as a linearizable read on the replica, and resolves with its outcome. */
export function read(replica: RunningReplica, line: string): Promise<Outcome> {
  return withTimeout((answer) => replica.read(wordsOf(line), answer));
}

function withTimeout(send: (answer: (outcome: Outcome) => void) => void): Promise<Outcome> {
  return new Promise((resolve) => {
    const timer = setTimeout(() => resolve({ kind: "indeterminate", why: "timeout" }), TIMEOUT_MS);
    send((outcome) => {
      clearTimeout(timer);
      resolve(outcome);
    });
  });
}

export function plain(reply: Reply): unknown {
  switch (reply.kind) {
    case "null":
    case "null-array":
      return null;
    case "array":
      return reply.items.map(plain);
    case "simple":
    case "error":
      return reply.text;
    case "integer":
    case "bulk":
      return reply.value;
    default:
      return reply;
  }
}

/** Returns the plain value of an outcome's reply, or the outcome itself if it has no reply. */
export const replyValue = (outcome: Outcome): unknown => (outcome.kind === "reply" ? plain(outcome.reply) : outcome);

/** Waits until the condition holds. Resolves with true if it does, or with false after `ms`. */
export async function within(ms: number, condition: () => boolean): Promise<boolean> {
  const deadline = performance.now() + ms;
  while (!condition()) {
    if (performance.now() > deadline) return false;
    await pause(2);
  }
  return true;
}
