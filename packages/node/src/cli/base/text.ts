/** Formats rows as lines with aligned columns, indented by two spaces. */
export function columns(rows: readonly (readonly string[])[]): readonly string[] {
  const widths: number[] = [];
  for (const row of rows) {
    for (const [index, cell] of row.entries()) widths[index] = Math.max(widths[index] ?? 0, [...cell].length);
  }
  return rows.map((row) => {
    const cells = row.map((cell, index) => cell + " ".repeat(widths[index]! - [...cell].length));
    return `  ${cells.join("   ")}`.trimEnd();
  });
}

/**
 * Formats a table of members whose second column has the stakes. That column is left out unless `isWeighted`, which means that
 * the stakes differ.
 */
export function memberColumns(rows: readonly (readonly string[])[], isWeighted: boolean): readonly string[] {
  return columns(isWeighted ? rows : rows.map((row) => row.toSpliced(1, 1)));
}

/** A count with its noun: `1 member`, `2 members`. */
export function counted(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? "" : "s"}`;
}

/** Formats a time as in `2027-01-31 12:00:00 UTC`. */
export function printTime(unixMs: number): string {
  return `${new Date(unixMs).toISOString().slice(0, 19).replace("T", " ")} UTC`;
}

/** Formats a size as in `12 KiB` or `1.5 MiB`. */
export function printSize(bytes: number): string {
  return bytes < 2 ** 20 ? `${Math.ceil(bytes / 2 ** 10)} KiB` : `${(bytes / 2 ** 20).toFixed(1)} MiB`;
}

export const printWindow = (window: number): string => counted(window, "open round");
