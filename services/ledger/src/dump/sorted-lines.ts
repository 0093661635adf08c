// Sorts more lines than fit into memory. Its temporary file is unlinked, so the file disappears even if the process is killed.
import { closeSync, mkdtempSync, openSync, readSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

const RUN_BYTES = 16 * 1024 * 1024;
const PIECE_BYTES = 64 * 1024;

interface Head {
  readonly line: string;
  readonly rest: Iterator<string>;
}

/** An external merge sort of lines, which uses a temporary file. Lines must contain only ASCII. */
export class SortedLines {
  readonly #file: number;
  readonly #runBytes: number;
  /** The offset in the temporary file at which each run (a batch of sorted lines) ends. */
  readonly #ends: number[] = [];
  #lines: string[] = [];
  #bytes = 0;

  constructor(runBytes: number = RUN_BYTES) {
    const folder = mkdtempSync(join(tmpdir(), "quorate-dump-"));
    this.#file = openSync(join(folder, "lines"), "a+");
    this.#runBytes = runBytes;
    rmSync(folder, { recursive: true });
  }

  add(line: string): void {
    this.#lines.push(`${line}\n`);
    if ((this.#bytes += line.length + 1) >= this.#runBytes) this.#endRun();
  }

  *[Symbol.iterator](): Generator<string> {
    this.#endRun();
    // The next line of each run, with the least one last.
    const heads: Head[] = [];
    const advance = (rest: Iterator<string>): void => {
      const { done, value: line } = rest.next();
      if (done === true) return;
      let low = 0;
      let high = heads.length;
      while (low < high) {
        const middle = (low + high) >> 1;
        if (heads[middle]!.line > line) low = middle + 1;
        else high = middle;
      }
      heads.splice(low, 0, { line, rest });
    };
    for (const [at, end] of this.#ends.entries()) advance(this.#read(this.#ends[at - 1] ?? 0, end));
    for (let head = heads.pop(); head !== undefined; head = heads.pop()) {
      yield head.line;
      advance(head.rest);
    }
  }

  close(): void {
    closeSync(this.#file);
  }

  #endRun(): void {
    if (this.#bytes === 0) return;
    writeFileSync(this.#file, this.#lines.sort().join(""), "latin1");
    this.#ends.push((this.#ends.at(-1) ?? 0) + this.#bytes);
    [this.#lines, this.#bytes] = [[], 0];
  }

  *#read(start: number, end: number): Generator<string> {
    const piece = Buffer.allocUnsafe(PIECE_BYTES);
    for (let at = start, rest = ""; at < end;) {
      const length = readSync(this.#file, piece, 0, Math.min(PIECE_BYTES, end - at), at);
      const lines = (rest + piece.toString("latin1", 0, length)).split("\n");
      [at, rest] = [at + length, lines.pop()!];
      yield* lines;
    }
  }
}
