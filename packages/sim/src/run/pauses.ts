// Checks that the cluster decides commits whenever a quorum can vote, however far the states of its members are behind.
//
// The check trusts the network, so it fits only scenarios without partitions, lost frames or Byzantine delays.
//
// With a window, the slot of an absent member is decided only one wave later, and by a slot that may be undecided too. That takes up
// to one wave for each member that may crash, and one more. Each of those waves counts as progress, if a member was absent shortly
// before.
import { type Committee, createCommittee, type Millis, type Round } from "@quorate/core";
import { waveOf } from "@quorate/engine/internals";
import type { Replica } from "../world/replica.ts";

/** Only a start works for longer than this without a break. The member cannot vote meanwhile. */
const START_MS_MIN: Millis = 500;

export class PauseWatch {
  readonly #pauseMsMax: Millis;
  /** The highest commit that any replica has decided, and the time since which a quorum could have decided another one. */
  #decided = "";
  #since: Millis = 0;
  /** The round at the time `#since`, and the number of waves that have passed since the last commit. */
  #round: Round = 0;
  #waves = 0;
  /** The last round in which a member of the newest epoch did not vote, or was more than a window behind. */
  #absentRound: Round = Number.NEGATIVE_INFINITY;
  violation: string | undefined;

  constructor(pauseMsMax: Millis) {
    this.#pauseMsMax = pauseMsMax;
  }

  /** Call it regularly with the honest replicas. */
  sample(replicas: readonly Replica[], now: Millis): void {
    const running = replicas.flatMap(({ isPaused, machine, runtime, workedMs }) =>
      runtime === undefined || isPaused || workedMs > START_MS_MIN
        ? []
        : { machine, runtime, status: runtime.status() },
    );
    const newest = Math.max(
      ...running.map(({ machine, runtime }) => Math.max(runtime.epoch.epoch, machine.membership.epoch)),
    );
    const inEpoch = running.filter(({ runtime }) => runtime.epoch.epoch === newest && runtime.role === "member");
    const voters = inEpoch.filter(({ runtime: { epoch, self }, status }) => {
      return status.members[epoch.members.findIndex(({ number }) => number === self!.number)]!.canVote;
    });
    const stake = voters.reduce((sum, { runtime }) => sum + runtime.self!.stake, 0);
    const hasQuorum = voters.length > 0 && stake >= createCommittee(voters[0]!.runtime.epoch).thresholds.quorum;
    // The commands of a member with a backlog may be decided already.
    const isAwaited = voters.some(
      ({ machine, status }) => status.waitingBytes > 0 && status.commitIndex === machine.index,
    );
    const decided = `commit ${Math.max(...inEpoch.map(({ status }) => status.commitIndex))} of epoch ${newest}`;
    const round = Math.max(...inEpoch.map(({ status }) => status.round));
    const epoch = inEpoch[0]?.runtime.epoch;
    const present = voters.filter(({ status }) => status.round + epoch!.window >= round);
    if (present.length !== epoch?.members.length) this.#absentRound = round;
    const isPaused = hasQuorum && isAwaited && decided === this.#decided;
    if (!isPaused || this.#hasPassedWave(createCommittee(voters[0]!.runtime.epoch), round)) {
      this.#since = now;
      this.#round = round;
      this.#waves = isPaused ? this.#waves + 1 : 0;
    }
    this.#decided = decided;
    if (now > this.#since + this.#pauseMsMax)
      this.violation ??= `a quorum could vote since ${this.#since.toFixed(0)} ms, but nothing followed ${decided} for ${this.#pauseMsMax} ms`;
  }

  #hasPassedWave(committee: Committee, round: Round): boolean {
    const wave = waveOf(committee);
    const wavesMax = committee.fault.crash + 1;
    const wasAbsent = this.#absentRound + wavesMax * wave >= this.#round;
    return committee.window > 1 && wasAbsent && this.#waves < wavesMax && round >= this.#round + wave;
  }
}
