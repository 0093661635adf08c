// Draws a journal as one page of HTML, which needs no other file.
import { lineChart, type Series } from "../../../../scripts/figures/plots.ts";
import { KEPT } from "./growth.ts";
import type { Journal, Point } from "./journal.ts";

const STEP_MINUTES = 0.5;
const STYLE = `:root{color-scheme:light dark}body{font:15px system-ui,sans-serif;margin:24px}
svg{margin:0 8px 8px 0;max-width:100%}pre{white-space:pre-wrap}`;

const quantile = (share: number) => (values: readonly number[]) =>
  values.toSorted((a, b) => a - b)[Math.min(values.length - 1, Math.floor(share * values.length))];
const highest = quantile(1);
const escaped = (lines: readonly string[]): string => lines.join("\n").replaceAll("&", "&amp;").replaceAll("<", "&lt;");

export function drawPage(title: string, summary: readonly string[], journal: Journal): string {
  const { events, problems, requests, sizes } = journal;
  const xs = Array.from(
    { length: Math.max(2, Math.floor(journal.minute / STEP_MINUTES)) + 1 },
    (_, at) => at * STEP_MINUTES,
  );
  /**
   * Turns measurements into a series for a chart, with one value for each half minute. `sum` combines the measurements of the
   * half minute that ends at that point. If it returns undefined, as for a period without measurements, the series repeats its
   * previous value.
   */
  const series = (
    name: string,
    points: readonly Point[],
    sum: (values: number[]) => number | undefined,
    unit = 1,
  ): Series => {
    const steps = xs.map((): number[] => []);
    for (const { minute, value } of points) steps[Math.ceil(minute / STEP_MINUTES)]?.push(value / unit);
    let last = 0;
    return { name, values: steps.map((values) => (last = sum(values) ?? last)) };
  };
  const chart = (name: string, ...lines: Series[]): string => {
    const most = Math.max(2, ...lines.flatMap(({ values }) => values));
    const unit = 2 * 10 ** Math.floor(Math.log10(most / 2));
    return lineChart(name, "minutes", xs, Math.ceil(most / unit) * unit, lines);
  };
  const size = (name: string, pattern: RegExp): Series =>
    series(
      name,
      [...sizes].flatMap(([each, points]) => (pattern.test(each) ? points : [])),
      highest,
      2 ** 20,
    );
  const members = (part: string): Series[] => [
    size("r1", new RegExp(`^${part} of r1$`)),
    size("largest other", new RegExp(`^${part} of r(?!1$)`)),
  ];
  const rate = (name: string, points: readonly Point[]): Series =>
    series(name, points, ({ length }) => length / (60 * STEP_MINUTES));
  const all = [...requests.values()];
  const latencies = [...requests].map(([name, { acknowledged }]) =>
    chart(
      `Latency of ${name}, ms`,
      series("median", acknowledged, quantile(0.5)),
      series("99th percentile", acknowledged, quantile(0.99)),
    ),
  );
  return [
    `<!doctype html><html lang="en"><meta charset="utf-8"><title>${title}</title><style>${STYLE}</style>`,
    `<h1>${title}: ${problems.length === 0 ? "passed" : "failed"}</h1>`,
    `<pre>${escaped([...problems, ...summary])}</pre>`,
    "<h2>Heap and disk</h2><p>r1 is never replaced, and keeps its process after the first minutes.</p>",
    chart("Heap and buffers after a garbage collection, MiB", ...members("heap")),
    chart("Compiled code in that heap, MiB", ...members("code")),
    chart("Disk: the log, MiB", ...members("log")),
    chart("Disk: the state and the other files, MiB", ...members("state")),
    chart("Kept data, MiB", size("backup", new RegExp(KEPT))),
    "<h2>Requests</h2>",
    chart(
      "Requests per second",
      rate(
        "with a result",
        all.flatMap(({ acknowledged }) => acknowledged),
      ),
      rate(
        "without",
        all.flatMap(({ failed }) => failed),
      ),
    ),
    ...latencies,
    `<h2>Faults</h2><pre>${escaped(events)}</pre></html>\n`,
  ].join("\n");
}
