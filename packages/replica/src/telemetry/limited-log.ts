// Limits log lines, so that clients that cause the same message again and again do not fill the disk.
import type { Logger } from "@quorate/server";

/** Lines with the same text in one window. */
const LINES_MAX = 20;
const WINDOW_MS = 10_000;

interface Window {
  readonly from: number;
  lines: number;
}

/** `text` must be constant in the code: only `facts` may contain what clients send. */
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
