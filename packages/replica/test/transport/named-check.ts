// Checks with a name that throw if they fail, so that any test runner can run them.

export interface NamedCheck {
  readonly name: string;
  run(): Promise<void>;
}

export function assertEqual(actual: unknown, expected: unknown, what: string): void {
  const left = print(actual);
  const right = print(expected);
  if (left === right) return;
  const at = [...left].findIndex((character, index) => character !== right[index]);
  const from = Math.max(0, at - 60);
  throw new Error(`${what}: found …${left.slice(from, from + 160)}, expected …${right.slice(from, from + 160)}`);
}

export function assert(condition: boolean, what: string): void {
  if (!condition) throw new Error(`does not hold: ${what}`);
}

export function assertThrows(run: () => void, what: string): void {
  try {
    run();
  } catch {
    return;
  }
  throw new Error(`${what} did not throw`);
}

function print(value: unknown): string {
  if (value === undefined) return "undefined";
  return JSON.stringify(value, (_, inner: unknown) =>
    inner instanceof Uint8Array ? `bytes ${inner.join(" ")}` : inner,
  );
}
