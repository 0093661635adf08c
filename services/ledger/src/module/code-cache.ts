// Keeps the analysed code of contracts. A command reads the record and pays the same steps, whether or not the code is here.
import { Code, type Hex } from "@quorate/evm";
import { type ByteString, bytesOf } from "@quorate/machine";

/** Analysed code takes about 16 times its size. */
const CODE_BYTES_MAX = 2 * 1024 * 1024;
const ENTRY_BYTES = 64;

export class CodeCache {
  readonly #codes = new Map<Hex, Code>();
  #bytes = 0;

  get(hash: Hex, record: ByteString): Code {
    let code = this.#codes.get(hash);
    if (code !== undefined) return code;
    if (this.#bytes > CODE_BYTES_MAX) {
      this.#codes.clear();
      this.#bytes = 0;
    }
    this.#codes.set(hash, (code = new Code(bytesOf(record))));
    this.#bytes += ENTRY_BYTES + record.length;
    return code;
  }
}
