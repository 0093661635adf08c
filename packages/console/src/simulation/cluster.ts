// The simulated cluster of the playground. It uses the network, disks and clocks of the simulator. Only the user causes faults.
import { createCommittee, type Epoch, encodeCommand, type FaultBounds } from "@quorate/core";
import type { GraphRound } from "@quorate/engine";
import { bytesOf, type Reply, utf8 } from "@quorate/machine";
import { type AppliedCommit, type Replica, World } from "@quorate/sim/world";

export interface ClusterOptions {
  readonly seed: number;
  readonly stakes: readonly number[];
  readonly fault: FaultBounds;
  /** The number of open rounds. Default: 1. */
  readonly window?: number;
  /** Time of a message from one member to another. */
  readonly delayMs: number;
  /** The number of additional replicas that can join later. Default: none. */
  readonly spares?: number;
}

/** Returns the name of a simulated member from its number: A, B, C, … */
export function memberName(member: number): string {
  return String.fromCharCode(65 + member);
}

export const DISK = { syncMs: 2, syncTailMs: 0, flushEveryMs: 50 };
/** The fraction by which a message delay may exceed `delayMs`. */
const JITTER = 0.2;

const wordsOf = (words: readonly string[]): readonly Uint8Array[] => words.map((word) => bytesOf(utf8(word)));

export class SimulatedCluster {
  readonly world: World;
  /** The log, as far as any replica has applied it. */
  readonly commits: AppliedCommit[] = [];

  constructor({ delayMs, fault, seed, spares = 0, stakes, window }: ClusterOptions) {
    const members = stakes.map((stake, at) => ({ name: memberName(at), stake, publicKey: new Uint8Array() }));
    this.world = new World({
      seed,
      spares,
      committee: createCommittee({ members, fault, window }),
      // Members that were down get their slots back sooner than in production, so that the user can watch it happen.
      rules: { slotRegain: 16 },
      delays: { kind: "even", from: delayMs, to: delayMs * (1 + JITTER) },
      disk: DISK,
      observer: { committed: (_, commit) => void (commit.index > this.commits.length && this.commits.push(commit)) },
    });
  }

  /** Runs a write. `done` receives the reply, or undefined if the member does not take the command or cannot tell its outcome. */
  write(member: number, words: readonly string[], done: (reply: Reply | undefined) => void): void {
    const command = encodeCommand({
      words: wordsOf(words),
      notAfter: Number.MAX_SAFE_INTEGER,
      user: "",
      session: undefined,
      clientSignature: undefined,
    });
    this.world.replicas[member]!.submit(command, (answer) => done(answer.kind === "reply" ? answer.reply : undefined));
  }

  /** Runs a linearizable read. */
  read(member: number, words: readonly string[], done: (reply: Reply | undefined) => void): void {
    this.world.replicas[member]!.read(wordsOf(words), (answer) =>
      done(answer.kind === "reply" ? answer.reply : undefined),
    );
  }

  /**
   * Runs a read-only command on the local state of one replica, which may be out of date. Returns undefined if the state machine
   * gives no reply.
   */
  peek(member: number, words: readonly string[]): Reply | undefined {
    const { clock, machine } = this.world.replicas[member]!;
    const result = machine.query(wordsOf(words), clock.wall);
    return "reply" in result ? result.reply : undefined;
  }

  /** Returns the last `rounds` rounds of the block graph, as the most advanced running member sees them. */
  graph(rounds: number): readonly GraphRound[] {
    const best = this.#bestInformed();
    return best?.graph(best.status().round - rounds) ?? [];
  }

  /** The epoch of the most advanced running member, whose block graph `graph` returns. */
  get epoch(): Epoch {
    return this.#bestInformed()?.epoch ?? this.world.first;
  }

  #bestInformed(): Replica["runtime"] {
    const runtimes = this.world.replicas.flatMap(({ runtime }) => (runtime?.role === "member" ? runtime : []));
    return runtimes.toSorted(
      (a, b) => b.epoch.epoch - a.epoch.epoch || b.status().undecidedRound - a.status().undecidedRound,
    )[0];
  }
}
