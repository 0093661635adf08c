// Generates the inputs of a check, so that no test depends on a choice of the usual case.

/** Returns each combination of one value for each field. */
export function product<const T extends Record<string, readonly unknown[]>>(
  choices: T,
): { [Key in keyof T]: T[Key][number] }[] {
  let all: object[] = [{}];
  for (const [key, values] of Object.entries(choices))
    all = all.flatMap((chosen) => values.map((value) => ({ ...chosen, [key]: value })));
  return all as never;
}

/**
 * Returns copies of a value that each differ in exactly one field, at any depth, with the path of that field. A hex string stays
 * one. The fields come from the value, so a field that is added to its type is covered too.
 */
export function withOneChange<T>(value: T, path = ""): (readonly [path: string, copy: T])[] {
  const here = (...copies: readonly unknown[]) => copies.map((copy) => [path, copy as T] as const);
  if (typeof value === "boolean") return here(!value);
  if (typeof value === "number") return value > 0 ? here(value - 1, value + 1) : here(value + 1);
  if (typeof value === "string") return here(value.slice(0, -1) + (value.endsWith("0") ? "1" : "0"));
  if (value instanceof Uint8Array)
    return value.length === 0
      ? here(Uint8Array.of(1))
      : here(...[0, -1].map((at) => value.with(at, value.at(at)! ^ 1)));
  if (value === undefined) return [];
  const inFields = Object.entries(value as object).flatMap(([key, field]) =>
    withOneChange(field, `${path}.${key}`).map(
      ([at, copy]) =>
        [at, (Array.isArray(value) ? value.with(Number(key), copy) : { ...value, [key]: copy }) as T] as const,
    ),
  );
  return Array.isArray(value) && value.length > 0 ? [...inFields, ...here(value.slice(0, -1))] : inFields;
}
