// Each write of a client as a mark at the time of its answer: the higher, the longer the client waited.
import { milliseconds } from "../format.ts";
import { t } from "../preferences.ts";
import type { Simulation } from "../simulation/scene.ts";
import { Canvas, type Surface } from "./canvas.tsx";

interface LatenciesProps {
  readonly height: number;
  readonly simulation: () => Pick<Simulation, "now" | "results">;
  /** The earliest simulated time that the chart shows. */
  readonly fromMs?: number;
  /** The length of the time window that the chart shows. */
  readonly spanMs: number;
  /** Times of events, such as a crash. */
  readonly marks: readonly { readonly at: number; readonly text: string }[];
}

const SCALES = [
  [0, 50, 200, 500],
  [0, 200, 1000, 3000],
] as const;
/** The number of recent writes whose latencies decide the scale of the chart. */
const RECENT = 200;
const LEFT = 52;
const BOTTOM = 18;

export function Latencies({ fromMs = 0, height, marks, simulation, spanMs }: LatenciesProps) {
  const draw = ({ colors, context, font, width }: Surface) => {
    const { now, results } = simulation();
    const from = Math.max(fromMs, now - spanMs);
    const xOf = (time: number) => LEFT + ((time - from) / spanMs) * (width - LEFT - 8);
    const isSlow = results
      .slice(-RECENT)
      .some(({ doneAt, isAcknowledged, sentAt }) => isAcknowledged && doneAt - sentAt > SCALES[0][3]);
    const ticks = SCALES[isSlow ? 1 : 0];
    const top = ticks[3];
    // Square roots show short and long waits in one picture.
    const yOf = (ms: number) => height - BOTTOM - Math.sqrt(Math.min(ms, top) / top) * (height - BOTTOM - 12);
    context.font = `11px ${font}`;
    context.textBaseline = "middle";
    for (const ms of ticks) {
      context.fillStyle = colors.soft;
      context.textAlign = "right";
      context.fillText(ms === 0 ? "0" : milliseconds(ms), LEFT - 8, yOf(ms));
      context.fillStyle = colors.line;
      context.fillRect(LEFT, Math.round(yOf(ms)), width - LEFT, 1);
    }
    context.textAlign = "left";
    for (const [nth, { at, text }] of marks.entries()) {
      if (at < from || at > now) continue;
      context.fillStyle = colors.bad;
      context.fillRect(Math.round(xOf(at)), 8, 1, height - BOTTOM - 8);
      // Texts of marks that are close together stand below each other.
      context.fillText(text, xOf(at) + 5, 10 + 13 * (nth % 3));
    }
    for (let at = results.length - 1; at >= 0 && results[at]!.doneAt >= from; at--) {
      const { doneAt, isAcknowledged, sentAt } = results[at]!;
      context.fillStyle = isAcknowledged ? colors.accent : colors.bad;
      if (isAcknowledged) context.fillRect(xOf(doneAt) - 1.5, yOf(doneAt - sentAt) - 1.5, 3, 3);
      else context.fillRect(xOf(doneAt) - 1, yOf(0) - 8, 2, 8);
    }
    context.fillStyle = colors.soft;
    context.textAlign = "left";
    context.fillText(`${(from / 1000).toFixed(1)} s`, LEFT, height - 6);
    context.textAlign = "right";
    context.fillText(`${((from + spanMs) / 1000).toFixed(1)} s`, width - 8, height - 6);
  };
  return (
    <Canvas
      height={height}
      label={t(
        "How long each write took. Red marks at the bottom: not acknowledged.",
        "每次写入的耗时。底部红线：未确认。",
      )}
      draw={draw}
    />
  );
}
