/** The size of a run: the first argument of the example, or `usual`. Ends the process unless it is a multiple of `unit`, up to `most`. */
export function sizeArgument(what: string, { usual, unit, most }: Record<"usual" | "unit" | "most", number>): number {
  const size = Number(process.argv[2] ?? usual);
  if (size % unit === 0 && size >= unit && size <= most) return size;
  console.error(`give the number of ${what} after the name of the example: a multiple of ${unit}, up to ${most}`);
  process.exit(2);
}
