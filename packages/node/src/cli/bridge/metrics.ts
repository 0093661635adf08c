// The metrics of a relayer. docs/reference/bridge.md lists them.
import type { Progress } from "@quorate/ledger/bridge";
import type { Instruments, SetValue } from "@quorate/server";

export function measure({ counterOf, gauge }: Instruments, directions: readonly Progress[]): void {
  const labelsOf = ({ from, to }: Progress) => ({ from: `${from}`, to: `${to}` });
  const each = (read: (progress: Progress) => number) => (set: SetValue) => {
    for (const progress of directions) set(read(progress), labelsOf(progress));
  };
  const attempts = (set: SetValue) => {
    for (const progress of directions)
      for (const [result, count] of Object.entries(progress.attempts)) set(count, { ...labelsOf(progress), result });
  };
  const pending = each(({ delivered, sent }) => Math.max(0, sent - delivered));
  const trust = (set: SetValue) => {
    // The time is 0 until the first round has read it.
    for (const progress of directions.filter(({ expiresAt }) => expiresAt > 0))
      set(progress.expiresAt - Math.floor(Date.now() / 1000), labelsOf(progress));
  };
  const failed = each(({ failedRounds }) => failedRounds);
  const labels = ["from", "to"];
  gauge("relay_pending_messages", "Messages that no relayer has delivered.", pending, labels);
  gauge("relay_trust_seconds", "Time until the light client expires.", trust, labels);
  counterOf("relay_deliveries_total", "Deliveries of this relayer, by result.", attempts, [...labels, "result"]);
  counterOf("relay_failed_rounds_total", "Rounds that ended with an error.", failed, labels);
}
