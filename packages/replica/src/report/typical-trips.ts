// The typical round trip to each member: the median of the last minute. Unlike the average in the status, it ignores a pause of a
// process and a burst of load, so advice that depends on it does not come and go.
import type { MemberReport } from "@quorate/client/api";
import type { MemberNumber, Millis } from "@quorate/core";

const SAMPLES_MIN = 30;
const SAMPLES_MAX = 60;

export class TypicalTrips {
  #samples: ReadonlyMap<MemberNumber, readonly Millis[]> = new Map();

  /** Takes one sample of each member. Call it once a second. A member without a link loses its samples, because it may move. */
  sample(members: readonly Pick<MemberReport, "number" | "rttMs" | "up">[]): void {
    const samplesOf = (number: MemberNumber, rttMs: Millis | null): readonly Millis[] =>
      (this.#samples.get(number) ?? []).concat(rttMs ?? []).slice(-SAMPLES_MAX);
    this.#samples = new Map(
      members.filter(({ up }) => up).map(({ number, rttMs }) => [number, samplesOf(number, rttMs)]),
    );
  }

  /** Returns the median for each member that has enough samples. */
  medians(): ReadonlyMap<MemberNumber, Millis> {
    const known = [...this.#samples].filter(([, samples]) => samples.length >= SAMPLES_MIN);
    return new Map(known.map(([number, samples]) => [number, samples.toSorted((a, b) => a - b)[samples.length >> 1]!]));
  }
}
