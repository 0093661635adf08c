// A canvas that is drawn again when a signal that it shows changes, or its size or the colours.
import { effect } from "@preact/signals";
import { useEffect, useRef } from "preact/hooks";
import { theme } from "../preferences.ts";

const NAMES = ["ink", "soft", "line", "card", "raised", "accent", "good", "warn", "bad", "second"] as const;

export type Colors = Readonly<Record<(typeof NAMES)[number], string>>;

export interface Surface {
  readonly context: CanvasRenderingContext2D;
  readonly width: number;
  readonly height: number;
  readonly colors: Colors;
  readonly font: string;
}

interface CanvasProps {
  /** A description of the picture for screen readers. */
  readonly label: string;
  readonly height: number;
  /** Draws the picture. It must read the signals that the picture depends on, so that it is called again when they change. */
  readonly draw: (surface: Surface) => void;
  readonly onPick?: (x: number, y: number) => void;
  readonly onKeyDown?: (event: KeyboardEvent) => void;
}

const darkness = matchMedia("(prefers-color-scheme: dark)");

export function Canvas({ draw, height, label, onKeyDown, onPick }: CanvasProps) {
  const place = useRef<HTMLCanvasElement>(null);
  const latest = useRef(draw);
  latest.current = draw;
  const repaint = useRef(() => {});
  // The picture may also depend on the properties of its owner.
  useEffect(() => repaint.current());
  useEffect(() => {
    const canvas = place.current!;
    const context = canvas.getContext("2d")!;
    let colors: Colors;
    const paint = () => {
      const width = canvas.clientWidth;
      const scale = devicePixelRatio;
      canvas.width = width * scale;
      canvas.height = height * scale;
      context.scale(scale, scale);
      latest.current({ context, width, height, colors, font: getComputedStyle(canvas).fontFamily });
    };
    let stop = () => {};
    const restart = () => {
      colors = colorsOf(canvas);
      stop();
      stop = effect(paint);
      repaint.current = paint;
    };
    const stopTheme = effect(() => {
      theme.value;
      restart();
    });
    darkness.addEventListener("change", restart);
    const resize = new ResizeObserver(restart);
    resize.observe(canvas);
    return () => {
      stopTheme();
      stop();
      resize.disconnect();
      darkness.removeEventListener("change", restart);
    };
  }, [height]);
  return (
    <canvas
      ref={place}
      role="img"
      aria-label={label}
      style={{ height: `${height}px`, cursor: onPick === undefined ? "" : "pointer" }}
      tabIndex={onKeyDown === undefined ? undefined : 0}
      onKeyDown={onKeyDown}
      onClick={(event) => onPick?.(event.offsetX, event.offsetY)}
    />
  );
}

/** Resolves the theme's CSS colour variables to plain colours, because a canvas cannot use CSS variables. */
function colorsOf(element: HTMLElement): Colors {
  const resolve = (name: string): string => {
    element.style.color = `var(--${name})`;
    return getComputedStyle(element).color;
  };
  const colors = Object.fromEntries(NAMES.map((name) => [name, resolve(name)])) as Colors;
  element.style.color = "";
  return colors;
}
