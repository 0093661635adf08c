// Checkers of logs: agreement, durability, liveness and memory.
import type { AuthorIndex, CommitIndex, Millis } from "@quorate/core";
import type {
  AppliedCommand,
  CommandName,
  DurabilityInput,
  LivenessInput,
  LogEntry,
  MemoryInput,
  MemorySample,
  ReplicaLog,
  Verdict,
} from "./types.ts";

export interface AgreementEvidence {
  /**
   * The kind of violation: `fork` for two commits with one index, `state` for two states after one commit, and `gap` for an index
   * out of order.
   */
  readonly fault: "fork" | "state" | "gap";
  readonly index: CommitIndex;
  /**
   * The replicas involved in the violation. For `fork` and `state`, there are two: the first replica that was recorded at the
   * commit `index`, and the replica that differs from it.
   */
  readonly replicas: readonly AuthorIndex[];
  readonly reason: string;
}

type Commit = Extract<LogEntry, { readonly kind: "commit" }>;

/**
 * Checks that all honest replicas, also after restarts, have the same log and state at each index, and no gaps. The
 * evidence is the violation with the lowest index.
 */
export function checkAgreement(logs: readonly ReplicaLog[]): Verdict<AgreementEvidence> {
  const faults: AgreementEvidence[] = [];
  const first = new Map<CommitIndex, { readonly replica: AuthorIndex; readonly commit: Commit }>();
  const states = new Map<CommitIndex, { readonly replica: AuthorIndex; readonly digest: string }>();
  let checked = 0;
  for (const { replica, entries } of logs) {
    let last: CommitIndex = 0;
    for (const entry of entries) {
      if (entry.kind === "commit") {
        checked++;
        if (entry.index !== last + 1) {
          const reason = `replica ${replica} applied commit ${entry.index} after ${last}`;
          faults.push({ fault: "gap", index: entry.index, replicas: [replica], reason });
        }
        const other = first.get(entry.index);
        if (other === undefined) first.set(entry.index, { replica, commit: entry });
        else if (other.commit.digest !== entry.digest) {
          const reason = `replica ${other.replica} has the log ${other.commit.digest}, replica ${replica} ${entry.digest}`;
          faults.push({ fault: "fork", index: entry.index, replicas: [other.replica, replica], reason });
        }
      }
      last = entry.index;
      if (entry.kind === "started" || entry.stateDigest === undefined) continue;
      const other = states.get(entry.index);
      if (other === undefined) states.set(entry.index, { replica, digest: entry.stateDigest });
      else if (other.digest !== entry.stateDigest) {
        const reason = `replica ${other.replica} has the state ${other.digest}, replica ${replica} ${entry.stateDigest}`;
        faults.push({ fault: "state", index: entry.index, replicas: [other.replica, replica], reason });
      }
    }
  }
  faults.sort((left, right) => left.index - right.index);
  const [evidence] = faults;
  if (evidence === undefined) return { kind: "holds", checked };
  return { kind: "violated", evidence, report: `the logs differ at commit ${evidence.index}: ${evidence.reason}` };
}

export interface DurabilityEvidence {
  readonly fault: "lost" | "repeated" | "refused-but-applied";
  readonly command: CommandName;
  readonly reason: string;
}

/**
 * Checks that each acknowledged command is in the log, that no refused command is in it, and that no command of a session took
 * effect twice. The evidence is the first violation, and the report has all of them.
 */
export function checkDurability({ results, applied }: DurabilityInput): Verdict<DurabilityEvidence> {
  const commits = new Map<CommandName, number[]>();
  for (const { command, index } of applied) {
    const indexes = commits.get(command);
    if (indexes === undefined) commits.set(command, [index]);
    else indexes.push(index);
  }
  const faults: DurabilityEvidence[] = [];
  for (const { command, result, session } of results) {
    const indexes = commits.get(command) ?? [];
    if (result === "acknowledged" && indexes.length === 0) {
      faults.push({ fault: "lost", command, reason: `${command} was acknowledged and is not in the log` });
    }
    if (result === "refused" && indexes.length > 0) {
      const reason = `${command} was refused and took effect in commit ${indexes.join(" and ")}`;
      faults.push({ fault: "refused-but-applied", command, reason });
    }
    if (session && indexes.length > 1) {
      const reason = `${command} belongs to a session and took effect in commits ${indexes.join(" and ")}`;
      faults.push({ fault: "repeated", command, reason });
    }
  }
  const [evidence] = faults;
  if (evidence === undefined) return { kind: "holds", checked: results.length };
  return { kind: "violated", evidence, report: faults.map(({ reason }) => reason).join("\n") };
}

/**
 * Checks that no command takes effect twice. This must hold for all commands: the simulated clients never resend a command that
 * has no session, and the cluster recognizes a resent command that has one.
 */
export function checkRepetitions(applied: readonly AppliedCommand[]): Verdict<readonly CommandName[]> {
  const times = new Map<CommandName, number>();
  for (const { command } of applied) times.set(command, (times.get(command) ?? 0) + 1);
  const repeated = [...times].filter(([, count]) => count > 1);
  if (repeated.length === 0) return { kind: "holds", checked: applied.length };
  const report = repeated.map(([command, count]) => `${command} took effect ${count} times`).join("\n");
  return { kind: "violated", evidence: repeated.map(([command]) => command), report };
}

export interface LivenessEvidence {
  readonly replica: AuthorIndex;
  readonly command: CommandName;
  readonly dueAt: Millis;
  /** The time at which the replica applied the command, or undefined if it never did. */
  readonly appliedAt: Millis | undefined;
}

/**
 * Checks that every live replica applies every command within the time `bound` after the faults have ended. If the run ended
 * before that time was over for a missing command, the verdict is `unknown`. For a violation, the result names the late command
 * that should have been applied first.
 */
export function checkLiveness({
  healedAt,
  bound,
  endedAt,
  submitted,
  replicas,
}: LivenessInput): Verdict<LivenessEvidence> {
  const late: LivenessEvidence[] = [];
  let undecided = 0;
  for (const { command, at } of submitted) {
    const dueAt = Math.max(healedAt, at) + bound;
    for (const { replica, applied } of replicas) {
      const appliedAt = applied.get(command);
      if (appliedAt !== undefined && appliedAt <= dueAt) continue;
      if (appliedAt === undefined && endedAt < dueAt) undecided++;
      else late.push({ replica, command, dueAt, appliedAt });
    }
  }
  late.sort((left, right) => left.dueAt - right.dueAt);
  const [evidence] = late;
  if (evidence !== undefined) {
    const lines = late.map(({ appliedAt, command, dueAt, replica }) => {
      const when = appliedAt === undefined ? "never applied it" : `applied it at ${appliedAt} ms`;
      return `${command} was due on replica ${replica} by ${dueAt} ms, which ${when}`;
    });
    return { kind: "violated", evidence, report: lines.join("\n") };
  }
  if (undecided > 0) {
    const report = `the run ended at ${endedAt} ms, before ${undecided} missing commands were due: run it longer`;
    return { kind: "unknown", report };
  }
  return { kind: "holds", checked: submitted.length * replicas.length };
}

export interface MemoryEvidence {
  /** The name of the measured memory size, such as that of a queue, that exceeds its limit or for which no limit is defined. */
  readonly size: string;
  /** The sample in which the memory size that `size` names had its largest value. */
  readonly sample: MemorySample;
  /** The limit for the memory size that `size` names, or undefined if no limit is defined for it. */
  readonly bound: number | undefined;
}

/** Checks that each memory size that was sampled on the replicas during a run has a limit, and stays within it. */
export function checkMemory({ samples, bounds }: MemoryInput): Verdict<MemoryEvidence> {
  const largest = new Map<string, MemorySample>();
  let checked = 0;
  for (const sample of samples) {
    for (const [size, value] of Object.entries(sample.sizes)) {
      checked++;
      const before = largest.get(size);
      // Not `>`: a NaN must not look like a small size.
      if (before === undefined || !(value <= before.sizes[size]!)) largest.set(size, sample);
    }
  }
  const faults: MemoryEvidence[] = [];
  for (const [size, sample] of largest) {
    const bound = Object.hasOwn(bounds, size) ? bounds[size] : undefined;
    if (bound === undefined || !(sample.sizes[size]! <= bound)) faults.push({ size, sample, bound });
  }
  const [evidence] = faults;
  if (evidence === undefined) return { kind: "holds", checked };
  const lines = faults.map(({ bound, sample: { at, replica, sizes }, size }) => {
    const limit = bound === undefined ? "without a limit" : `above its limit of ${bound}`;
    return `${size} was ${sizes[size]} on replica ${replica} at ${at} ms, ${limit}`;
  });
  return { kind: "violated", evidence, report: lines.join("\n") };
}
