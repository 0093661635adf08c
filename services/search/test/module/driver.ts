import { type Reply, utf8 } from "@quorate/machine";
import { type DriveOptions, Driver, splitLine } from "@quorate/test-kit/driver";
import { searchModule } from "../../src/module/index.ts";
import { type Plain, plain } from "./oracle.ts";

export class SearchDriver extends Driver {
  constructor(options: DriveOptions = {}) {
    super({ ...options, modules: [searchModule] });
  }

  /**
   * Runs a command line, and returns the reply as plain values. The additional `words` are not split, so they may contain spaces
   * and quotes.
   */
  do(line: string, ...words: readonly string[]): Plain {
    return plain(this.run(...splitLine(line), ...words.map(utf8)));
  }

  /** Runs a read-only command without a commit, and returns the reply as plain values. */
  read(words: readonly string[]): Plain {
    return plain(this.query(words) as Reply);
  }

  /** Runs a search, and returns the keys that it finds in the order of the reply, or its error. */
  find(index: string, query: string, options = ""): Plain {
    const reply = this.read(["FT.SEARCH", index, utf8(query), "NOCONTENT", ...splitLine(options)]);
    return Array.isArray(reply) ? reply.slice(1) : reply;
  }

  info(index: string, name: string): Plain {
    const fields = this.read(["FT.INFO", index]) as Plain[];
    return fields[fields.indexOf(name) + 1]!;
  }

  /**
   * Applies empty commits until the search index has finished indexing the existing keys in the background. Returns the number of
   * commits.
   */
  build(index: string): number {
    let commits = 0;
    for (; this.info(index, "indexing") === 1; commits++) this.commit([]);
    return commits;
  }

  get dataBytes(): number {
    return (this.read(["SETTING.GET", "memory-limit"]) as number[])[2]!;
  }
}
