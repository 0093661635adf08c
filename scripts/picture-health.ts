// Decides whether a cluster is fit for a picture of the documentation.
import type { ExplainReport, FiguresReport } from "@quorate/client/api";

const WRITES_PER_SECOND_MIN = 100;
const WRITE_MS_MAX = 50;
/** The console shows the newest sample, and a picture takes a few seconds. */
const SAMPLES = 3;

/** The reasons why a picture must not show this replica. */
export function flawsOf(
  { findings }: Pick<ExplainReport, "findings">,
  { member, samples }: FiguresReport,
): readonly string[] {
  const recent = (values: readonly (number | null)[]): readonly number[] =>
    values.slice(-SAMPLES).map((value) => value ?? 0);
  const writes = samples.writes.length < SAMPLES ? 0 : Math.min(...recent(samples.writes));
  const writeMs = Math.max(...recent(samples.writeMs));
  return [
    ...findings.map(({ what }) => what),
    ...(writes < WRITES_PER_SECOND_MIN ? [`${writes} writes a second, fewer than ${WRITES_PER_SECOND_MIN}`] : []),
    ...(writeMs > WRITE_MS_MAX ? [`a write takes ${writeMs} ms, more than ${WRITE_MS_MAX}`] : []),
    ...(recent(samples.failed).some((count) => count > 0) ? ["commands have failed"] : []),
  ].map((flaw) => `${member}: ${flaw}`);
}
