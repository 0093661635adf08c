// Bar charts and line charts as SVG. Each has its own background, so it is readable on light and dark pages.

export interface Series {
  readonly name: string;
  readonly values: readonly number[];
}

const WIDTH = 520;
const MARGIN = 16;
const TOP = 62;
const TICKS_MAX = 20;
const DIGIT_WIDTH = 9;
const STYLE = `text{font:13px system-ui,sans-serif;fill:#1f2430}.title{font-size:15px;font-weight:600}
.page{fill:#fff;stroke:#d9dde5}.grid{stroke:#d9dde5}.s0{color:#2458d3}.s1{color:#c2610c}.s2{color:#6b7280}
@media(prefers-color-scheme:dark){text{fill:#e4e7ee}.page{fill:#171a21;stroke:#363c49}.grid{stroke:#363c49}.s0{color:#7aa2ff}.s1{color:#f0a35e}.s2{color:#9ca3af}}`;

/** Returns an SVG chart with one group of horizontal bars for each label. The axis is linear and starts at zero. */
export function barChart(title: string, labels: readonly string[], series: readonly Series[]): string {
  const left = 228;
  const valueRoom = 60;
  const bar = 15;
  const gap = 10;
  const group = series.length * bar + gap;
  const scale = (WIDTH - left - valueRoom) / Math.max(...series.flatMap(({ values }) => values));
  const marks = labels.flatMap((label, row) => [
    text(left - 8, TOP + row * group + (group - gap) / 2 + 4, label, "end"),
    ...series.flatMap(({ values }, at) => {
      const y = TOP + row * group + at * bar;
      const length = Math.max(1, Math.round(values[row]! * scale));
      return [box(left, y, length, bar - 2, at), text(left + length + 5, y + 11, printNumber(values[row]!))];
    }),
  ]);
  return frame(title, series, TOP + labels.length * group + MARGIN - gap, marks);
}

/** Returns an SVG chart with one line for each series. Values above `yMax` are drawn at `yMax`. */
export function lineChart(
  title: string,
  xTitle: string,
  xs: readonly number[],
  yMax: number,
  series: readonly Series[],
): string {
  const ys = [0, yMax / 2, yMax];
  const left = Math.max(48, MARGIN + DIGIT_WIDTH * Math.max(...ys.map((y) => String(y).length)));
  const right = WIDTH - 2 * MARGIN;
  const bottom = TOP + 170;
  const first = xs[0]!;
  const last = xs.at(-1)!;
  const xOf = (x: number): number => Math.round(left + ((x - first) / (last - first)) * (right - left));
  const yOf = (y: number): number => Math.round(bottom - (Math.min(y, yMax) / yMax) * (bottom - TOP));
  const grid = (path: string): string => `<path class="grid" d="${path}"/>`;
  return frame(title, series, bottom + 50, [
    ...ys.flatMap((y) => [grid(`M${left} ${yOf(y)}H${right}`), text(left - 6, yOf(y) + 4, String(y), "end")]),
    ...xs
      .filter((x) => x % Math.ceil((last - first) / TICKS_MAX) === 0)
      .flatMap((x) => [grid(`M${xOf(x)} ${TOP}V${bottom}`), text(xOf(x), bottom + 17, String(x), "middle")]),
    text((left + right) / 2, bottom + 37, xTitle, "middle"),
    ...series.map(({ values }, at) => {
      const points = values.map((y, index) => `${xOf(xs[index]!)},${yOf(y)}`).join(" ");
      return `<polyline class="s${at}" points="${points}" fill="none" stroke="currentColor" stroke-width="2"/>`;
    }),
  ]);
}

export const printNumber = (value: number): string =>
  value.toLocaleString("en-US", { maximumFractionDigits: value < 100 ? 1 : 0 });

function frame(title: string, series: readonly Series[], height: number, marks: readonly string[]): string {
  const legend = series.flatMap(({ name }, at) => {
    const x = series.slice(0, at).reduce((sum, before) => sum + Math.max(110, 30 + 8 * before.name.length), MARGIN);
    return [box(x, 35, 12, 12, at), text(x + 18, 46, name)];
  });
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" width="${WIDTH}" height="${height}" viewBox="0 0 ${WIDTH} ${height}" role="img">`,
    `<title>${title}</title>`,
    `<style>${STYLE}</style>`,
    `<rect class="page" x="0.5" y="0.5" width="${WIDTH - 1}" height="${height - 1}" rx="8"/>`,
    `<text class="title" x="${MARGIN}" y="25">${title}</text>`,
    ...legend,
    ...marks,
    "</svg>\n",
  ].join("\n");
}

const text = (x: number, y: number, words: string, anchor = "start"): string =>
  `<text x="${x}" y="${y}" text-anchor="${anchor}">${words}</text>`;

const box = (x: number, y: number, width: number, height: number, series: number): string =>
  `<rect class="s${series}" x="${x}" y="${y}" width="${width}" height="${height}" fill="currentColor"/>`;
