// A value that is loaded again while its page is visible.
import { useSignal } from "@preact/signals";
import { useEffect } from "preact/hooks";

const REFRESH_MS = 1000;

export interface Refreshed<T> {
  readonly value: T | undefined;
  /** Why the last request failed; empty if it succeeded. */
  readonly problem: string;
  refresh(): void;
}

/**
 * A Preact hook that calls `load` repeatedly while the page is visible, and returns the latest result. `key` identifies the data
 * that `load` fetches: when it changes, the hook starts again with the new `load`.
 */
export function useRefreshed<T>(key: string, load: () => Promise<T>, everyMs: number = REFRESH_MS): Refreshed<T> {
  const value = useSignal<T | undefined>(undefined);
  const problem = useSignal("");
  const requests = useSignal(0);
  useEffect(() => {
    let isCurrent = true;
    const next = async (): Promise<void> => {
      if (!isCurrent) return;
      try {
        const loaded = document.hidden ? value.peek() : await load();
        if (isCurrent) [value.value, problem.value] = [loaded, ""];
      } catch (error) {
        if (isCurrent) problem.value = (error as Error).message;
      }
      setTimeout(() => void next(), everyMs);
    };
    void next();
    return () => void (isCurrent = false);
  }, [key, requests.value]);
  return { value: value.value, problem: problem.value, refresh: () => void (requests.value += 1) };
}
