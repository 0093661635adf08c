// Prints tables of figures as Markdown, and compares the tables of two experiments.
import type { Experiment } from "../packages/sim/src/cli/experiment.ts";

/**
 * The relative difference up to which two benchmark results count as equal when two runs are compared. Timings differ by this
 * much even between runs of the same build.
 */
const NOISE = 0.1;

/**
 * Returns the number in a table cell, or undefined if the cell is not numeric. It also parses strings, because many benchmarks
 * format their figures as text.
 */
export function numberOf(cell: unknown): number | undefined {
  const isNumber = typeof cell === "number" || (typeof cell === "string" && /^-?\d+(\.\d+)?$/.test(cell));
  return isNumber ? Number(cell) : undefined;
}

export function printCell(cell: unknown): string {
  if (typeof cell !== "number" || Number.isInteger(cell)) return String(cell ?? "");
  return cell.toFixed(Math.abs(cell) < 10 ? 2 : 1);
}

export function printTable(rows: readonly object[]): string {
  // A file of `--out` leaves out empty cells, so a column may be missing in the first row.
  const columns = Object.keys(Object.assign({}, ...rows));
  const cells = rows.map((row) => columns.map((column) => printCell((row as Record<string, unknown>)[column])));
  const rules = columns.map((_, at) => (cells.some((row) => numberOf(row[at]) !== undefined) ? "---:" : "---"));
  const line = (row: readonly string[]): string => `| ${row.join(" | ")} |`;
  return [line(columns), `|${rules.join("|")}|`, ...cells.map(line)].join("\n");
}

export function printOrigin({ command, commit, date, machine, seed }: Experiment): string {
  const { cores, memoryGiB, node, processor, system } = machine;
  const source = commit === null ? "no commit" : `commit ${commit.replace(/^(.{8})[0-9a-f]*/, "$1")}`;
  const host = `${cores} cores (${processor}), ${memoryGiB} GiB, ${system}, Node.js ${node}`;
  return `\`${command}\`: ${source}, seed ${seed}, ${date.slice(0, 10)}; ${host}`;
}

export interface Difference {
  readonly table: string;
  readonly row: string;
  readonly column: string;
  readonly before: unknown;
  readonly after: unknown;
  readonly ratio: string;
}

/**
 * Compares the saved result tables of two benchmark runs. Returns the text cells that differ, the numeric cells that differ by
 * more than the fraction `NOISE`, and the rows that only one run has.
 */
export function differences(before: Experiment, after: Experiment): readonly Difference[] {
  return keysOfBoth(before.tables, after.tables).flatMap((table) => {
    const rowsBefore = byName(before.tables[table]);
    const rowsAfter = byName(after.tables[table]);
    return keysOfBoth(rowsBefore, rowsAfter).flatMap((row): Difference[] => {
      const old = rowsBefore[row];
      const now = rowsAfter[row];
      if (old === undefined || now === undefined)
        return [{ table, row, column: "all", before: presence(old), after: presence(now), ratio: "" }];
      return keysOfBoth(old, now).flatMap((column) => {
        const ratio = (numberOf(now[column]) ?? Number.NaN) / (numberOf(old[column]) ?? Number.NaN);
        if (old[column] === now[column] || Math.abs(ratio - 1) <= NOISE) return [];
        const cells = { before: old[column], after: now[column] };
        return [{ table, row, column, ...cells, ratio: Number.isFinite(ratio) ? ratio.toFixed(2) : "" }];
      });
    });
  });
}

const keysOfBoth = (one: object, other: object): string[] => Object.keys({ ...one, ...other });
const presence = (row: object | undefined): string => (row === undefined ? "missing" : "present");

/**
 * Indexes the rows of a table by their first cell. If several rows have the same first cell, the later ones get a number as a
 * suffix.
 */
function byName(rows: readonly object[] = []): Record<string, Record<string, unknown>> {
  const counts = new Map<string, number>();
  return Object.fromEntries(
    rows.map((row) => {
      const name = printCell(Object.values(row)[0]);
      const count = (counts.get(name) ?? 0) + 1;
      counts.set(name, count);
      return [count === 1 ? name : `${name} (${count})`, { ...row }];
    }),
  );
}
