// Limits log lines, so that clients that cause the same message again and again do not fill the disk.
import type { Logger } from "@quorate/server";

/** The maximum number of log lines with the same text in one time window. */
const LINES_MAX = 20;
const WINDOW_MS = 10_000;

interface Window {
  readonly from: number;
  lines: number;
}

/**
 * Wraps a logger so that it limits the rate of lines with the same message text. The text must therefore be a constant in the
 * code. Data that clients send may appear only in the fields of a line.
 */
export function limitLines(logger: Logger, now: () => number = () => performance.now()): Logger {
  const windows = new Map<string, Window>();
  const limited =
    (level: keyof Logger) =>
    (facts: object, text: string): void => {
      let window = windows.get(text);
      if (window === undefined || now() - window.from >= WINDOW_MS) {
        const omitted = (window?.lines ?? 0) - LINES_MAX;
        if (omitted > 0) logger[level]({ omitted }, `${text} (more lines were omitted)`);
        window = { from: now(), lines: 0 };
        windows.set(text, window);
      }
      window.lines += 1;
      if (window.lines <= LINES_MAX) logger[level](facts, text);
    };
  return { debug: limited("debug"), info: limited("info"), warn: limited("warn"), error: limited("error") };
}
