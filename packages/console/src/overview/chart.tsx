// A chart over time. All charts share one time axis and one pointer. They keep still while the pointer is on one of them.
import { effect, type ReadonlySignal, signal, useSignal } from "@preact/signals";
import { useEffect, useRef } from "preact/hooks";
import uPlot from "uplot";
import { timeOfDay } from "../format.ts";
import { language, theme } from "../preferences.ts";

export interface Line {
  readonly label: string;
  readonly values: readonly (number | null)[];
  readonly color: "first" | "second";
}

export interface ChartData {
  /** The times of the samples, in Unix milliseconds. */
  readonly time: readonly (number | null)[];
  readonly lines: readonly Line[];
}

interface ChartProps {
  readonly title: string;
  /** The help text below the chart, which explains what the chart shows and what the operator can do about a bad value. */
  readonly help: string;
  readonly data: ReadonlySignal<ChartData>;
  readonly format: (value: number | null) => string;
  /** The vertical axis reaches at least this value, even if all samples are smaller. */
  readonly least: number;
  /** The permitted distances between the ticks of the vertical axis. */
  readonly increments?: readonly number[] | undefined;
}

/** Whether the pointer is on a chart. If so, the data of the charts must not move. */
export const isPointed = signal(false);

const HEIGHT = 132;
const darkness = matchMedia("(prefers-color-scheme: dark)");

export function Chart({ data, format, help, increments, least, title }: ChartProps) {
  const place = useRef<HTMLDivElement>(null);
  const at = useSignal<number | null>(null);

  useEffect(() => {
    const element = place.current!;
    let plot: uPlot | undefined;
    const draw = () => {
      plot?.destroy();
      plot = new uPlot(
        optionsOf(element, data.peek(), { at, format, increments, least }),
        columnsOf(data.peek()),
        element,
      );
    };
    const stopTheme = effect(() => {
      theme.value;
      language.value;
      draw();
    });
    const stopData = effect(() => plot!.setData(columnsOf(data.value)));
    darkness.addEventListener("change", draw);
    const resize = new ResizeObserver(() => plot!.setSize({ width: element.clientWidth, height: HEIGHT }));
    resize.observe(element);
    return () => {
      stopTheme();
      stopData();
      darkness.removeEventListener("change", draw);
      resize.disconnect();
      plot!.destroy();
    };
  }, []);

  const { lines, time } = data.value;
  const shown = at.value ?? time.length - 1;
  return (
    <section class="card chart" aria-label={title}>
      <header>
        <h3>{title}</h3>
        <span class="soft">{at.value === null ? "" : timeOfDay(time[shown] ?? 0)}</span>
      </header>
      <p class="readings">
        {lines.map(({ color, label, values }) => (
          <span key={color} class={color}>
            <b>{format(values[shown] ?? null)}</b> {label}
          </span>
        ))}
      </p>
      <div
        ref={place}
        class="plot"
        onPointerEnter={() => (isPointed.value = true)}
        onPointerLeave={() => (isPointed.value = false)}
      />
      <p class="help">{help}</p>
    </section>
  );
}

function columnsOf({ lines, time }: ChartData): uPlot.AlignedData {
  return [time.map((ms) => ms! / 1000), ...lines.map(({ values }) => values)] as unknown as uPlot.AlignedData;
}

interface OptionsContext extends Pick<ChartProps, "format" | "increments" | "least"> {
  readonly at: { value: number | null };
}

function optionsOf(
  element: HTMLElement,
  { lines }: ChartData,
  { at, format, increments, least }: OptionsContext,
): uPlot.Options {
  const color = (name: string) => colorOf(element, name);
  const axis = { stroke: color("soft"), font: `11px ${getComputedStyle(element).fontFamily}`, ticks: { show: false } };
  return {
    width: element.clientWidth || 300,
    height: HEIGHT,
    legend: { show: false },
    cursor: { y: false, drag: { setScale: false, x: false, y: false }, sync: { key: "time" }, points: { size: 7 } },
    scales: { y: { range: (_, __, max) => [0, Math.max(least, max * 1.15)] } },
    axes: [
      { ...axis, size: 24, gap: 8, grid: { show: false }, space: 70, values: (_, times) => times.map(clockTime) },
      {
        ...axis,
        size: 62,
        gap: 6,
        space: 34,
        grid: { stroke: color("line"), width: 1 },
        values: (_, values) => values.map((value) => (value === 0 ? "0" : format(value))),
        ...(increments === undefined ? {} : { incrs: [...increments] }),
      },
    ],
    series: [
      {},
      ...lines.map((line) => ({
        stroke: color(line.color),
        width: 1.5,
        points: { show: false },
        spanGaps: false,
        ...(line.color === "first" ? { fill: color("first-fill") } : {}),
      })),
    ],
    hooks: {
      setCursor: [
        ({ cursor }) => {
          at.value = cursor.idx ?? null;
        },
      ],
    },
  };
}

/** Resolves a CSS colour variable to a plain colour, because a canvas cannot use CSS variables. */
function colorOf(element: HTMLElement, name: string): string {
  element.style.color = `var(--${name})`;
  const { color } = getComputedStyle(element);
  element.style.color = "";
  return color;
}

function clockTime(seconds: number): string {
  const text = timeOfDay(seconds * 1000);
  return text.endsWith(":00") ? text.slice(0, 5) : text;
}
