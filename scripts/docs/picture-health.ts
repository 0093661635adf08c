// Decides whether a cluster is healthy enough for a screenshot in the documentation.
import type { ExplainReport, FiguresReport } from "@quorate/client/api";

const WRITES_PER_SECOND_MIN = 100;
const WRITE_MS_MAX = 50;
/**
 * The number of a replica's most recent samples of metrics that must look healthy before a screenshot of the web console is
 * taken. The console shows only the newest sample, but new samples arrive during the few seconds that a screenshot takes.
 */
const SAMPLES = 3;

/**
 * Returns the reasons why a replica does not look healthy enough for a screenshot of the web console in the documentation, such
 * as slow or failed writes. The list is empty if there is no such reason.
 */
export function flawsOf(
  { diagnostics }: Pick<ExplainReport, "diagnostics">,
  { member, samples }: FiguresReport,
): readonly string[] {
  const recent = (values: readonly (number | null)[]): readonly number[] =>
    values.slice(-SAMPLES).map((value) => value ?? 0);
  const writes = samples.writes.length < SAMPLES ? 0 : Math.min(...recent(samples.writes));
  const writeMs = Math.max(...recent(samples.writeMs));
  return [
    ...diagnostics.map(({ what }) => what),
    ...(writes < WRITES_PER_SECOND_MIN ? [`${writes} writes a second, fewer than ${WRITES_PER_SECOND_MIN}`] : []),
    ...(writeMs > WRITE_MS_MAX ? [`a write takes ${writeMs} ms, more than ${WRITE_MS_MAX}`] : []),
    ...(recent(samples.failed).some((count) => count > 0) ? ["commands have failed"] : []),
  ].map((flaw) => `${member}: ${flaw}`);
}
