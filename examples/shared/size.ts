/**
 * Returns the number that sets how much work an example does: its first command-line argument, or `usual` if there is none. Exits
 * the process unless the number is a positive multiple of `unit`, and at most `most`. `what` names the counted things in the
 * error message.
 */
export function sizeArgument(what: string, { usual, unit, most }: Record<"usual" | "unit" | "most", number>): number {
  const size = Number(process.argv[2] ?? usual);
  if (size % unit === 0 && size >= unit && size <= most) return size;
  console.error(`give the number of ${what} after the name of the example: a multiple of ${unit}, up to ${most}`);
  process.exit(2);
}
