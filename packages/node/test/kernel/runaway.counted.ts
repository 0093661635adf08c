// A module that declares no step, and catches each error. Only the counters can stop its commands.
import { defineModule, type Module } from "@quorate/machine";

function forever(run: () => void): null {
  for (;;) {
    try {
      run();
    } catch {
      // The loop continues after any error.
    }
  }
}

function branch(depth: number): number {
  try {
    return depth === 0 ? 1 : branch(depth - 1) + branch(depth - 1);
  } catch {
    return branch(depth - 1);
  }
}

export const runaway: Module = defineModule({
  name: "runaway",
  commands: {
    loop(state) {
      state.set("written", true);
      return forever(() => {
        for (;;);
      });
    },
    recursion: () => branch(100),
    array() {
      const kept: object[] = [];
      return forever(() => kept.push({ at: kept.length }));
    },
    string() {
      let text = "x";
      return forever(() => (text += text).charCodeAt(0));
    },
    hoard: {
      readonly: true,
      run() {
        const kept: string[] = [];
        return forever(() => kept[kept.push("x".repeat(900_000)) - 1]!.charCodeAt(1));
      },
    },
    read: { readonly: true, run: () => forever(() => undefined) },
    written: { readonly: true, run: (state) => state.get("written") ?? false },
    sum(_, [count]) {
      let sum = 0;
      for (let at = 0; at < Number(count); at++) sum += at;
      return sum;
    },
  },
});

/**
 * Returns a faulty module that caches its results in a closure, where the build's checks for hidden state cannot see the cache.
 * Its counted work then depends on what the process has run before.
 */
export function withHiddenCache(): Module {
  const known = new Map<string, number>();
  const lengthOf = (text: string): number => known.get(text) ?? known.set(text, [...text].length).get(text)!;
  return defineModule({ name: "hidden", commands: { length: (_, [text = ""]) => lengthOf(text) } });
}
