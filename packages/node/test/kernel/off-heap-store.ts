// An in-memory store that uses the heap in the same way as a store on disk.
import { type Entry, MemoryStore, type Range, type Write } from "@quorate/machine";

const copyOf = (text: string): string => Buffer.from(text, "latin1").toString("latin1");

/**
 * An in-memory store that uses the JavaScript heap as a store on disk does: it keeps long values outside of the heap, and makes a
 * new string for each read. It also counts the bytes that it returns.
 */
export class OffHeapStore extends MemoryStore {
  readBytes = 0;
  readonly #long = new Map<string, Buffer>();

  override commit(index: number, writes: readonly Write[]): void {
    const short = writes.map(([key, value]): Write => {
      this.#long.delete(key);
      if (value === undefined || value.length < 512) return [key, value && copyOf(value)];
      this.#long.set(key, Buffer.from(value, "latin1"));
      return [key, ""];
    });
    super.commit(index, short);
  }

  override get(key: string): string | undefined {
    const short = super.get(key);
    const record = this.#long.get(key)?.toString("latin1") ?? (short && copyOf(short));
    this.readBytes += record?.length ?? 0;
    return record;
  }

  override range(range: Range): Entry[] {
    const entries: Entry[] = [];
    let bytes = 0;
    for (const [key] of super.range(range)) {
      entries.push([key, this.get(key)!]);
      bytes += entries.at(-1)![1].length;
      if (bytes >= (range.bytesMax ?? Infinity)) break;
    }
    return entries;
  }
}
