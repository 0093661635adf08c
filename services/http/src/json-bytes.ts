// Writes JSON to buffers, piece by piece.
//
// The text of a reply can be twelve times as large as the reply: a control character takes six characters, and one character above
// U+00FF makes V8 use two bytes for each. `JSON.stringify` would build that text on the heap, where no limit of the server counts it.

/** The number of characters, before escaping, that the writer keeps on the heap at a time. */
const PIECE_LENGTH = 64 * 1024;

/**
 * Encodes a plain value as JSON in UTF-8. Returns undefined if the bytes would exceed `bytesMax`. As with `JSON.stringify`, fields
 * that are undefined are left out.
 */
export function jsonBytes(value: unknown, bytesMax: number): Buffer | undefined {
  const writer = new JsonWriter(bytesMax);
  writer.write(value);
  return writer.end();
}

export class JsonWriter {
  readonly #pieces: Buffer[] = [];
  readonly #bytesMax: number;
  #text = "";
  /** The size of the finished pieces. */
  bytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  write(value: unknown): void {
    if (this.bytes > this.#bytesMax) return;
    if (typeof value === "string" && value.length > PIECE_LENGTH) this.#writeLong(value);
    else if (Array.isArray(value)) this.#writeList(value);
    else if (typeof value === "object" && value !== null) this.#writeFields(value);
    else this.add(JSON.stringify(value) ?? "null");
  }

  end(): Buffer | undefined {
    this.#flush();
    if (this.bytes > this.#bytesMax) return undefined;
    return this.#pieces.length === 1 ? this.#pieces[0] : Buffer.concat(this.#pieces);
  }

  /**
   * Writes a long string piece by piece. A surrogate pair that is split between two pieces becomes two escapes, which a JSON
   * reader joins again.
   */
  #writeLong(text: string): void {
    this.add('"');
    for (let at = 0; at < text.length && this.bytes <= this.#bytesMax; at += PIECE_LENGTH)
      this.add(JSON.stringify(text.slice(at, at + PIECE_LENGTH)).slice(1, -1));
    this.add('"');
  }

  #writeList(items: readonly unknown[]): void {
    this.add("[");
    for (let at = 0; at < items.length; at++) {
      if (at > 0) this.add(",");
      this.write(items[at]);
    }
    this.add("]");
  }

  #writeFields(fields: object): void {
    let separator = "";
    this.add("{");
    for (const [name, value] of Object.entries(fields)) {
      if (value === undefined) continue;
      this.add(`${separator}${JSON.stringify(name)}:`);
      this.write(value);
      separator = ",";
    }
    this.add("}");
  }

  /** Appends text that is JSON already. */
  add(text: string): void {
    this.#text += text;
    if (this.#text.length >= PIECE_LENGTH) this.#flush();
  }

  #flush(): void {
    const piece = Buffer.from(this.#text, "utf8");
    this.#text = "";
    this.bytes += piece.length;
    this.#pieces.push(piece);
  }
}
