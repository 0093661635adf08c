import { type Reply, utf8 } from "@quorate/machine";
import { type DriveOptions, Driver, splitLine } from "@quorate/test-kit/driver";
import { searchModule } from "../../src/module/index.ts";
import { type Plain, plain } from "./oracle.ts";

export class SearchDriver extends Driver {
  constructor(options: DriveOptions = {}) {
    super({ ...options, modules: [searchModule] });
  }

  /** Runs a command line. Further words may contain spaces and quotes. */
  do(line: string, ...words: readonly string[]): Plain {
    return plain(this.run(...splitLine(line), ...words.map(utf8)));
  }

  /** Reads without a commit. */
  read(words: readonly string[]): Plain {
    return plain(this.query(words) as Reply);
  }

  /** The keys that a query finds, in the order of the reply; or its error. */
  find(index: string, query: string, options = ""): Plain {
    const reply = this.read(["FT.SEARCH", index, utf8(query), "NOCONTENT", ...splitLine(options)]);
    return Array.isArray(reply) ? reply.slice(1) : reply;
  }

  info(index: string, name: string): Plain {
    const fields = this.read(["FT.INFO", index]) as Plain[];
    return fields[fields.indexOf(name) + 1]!;
  }

  /** Applies empty commits until the index covers all keys. Returns their number. */
  build(index: string): number {
    let commits = 0;
    for (; this.info(index, "indexing") === 1; commits++) this.commit([]);
    return commits;
  }

  get dataBytes(): number {
    return (this.read(["EVICTION.GET"]) as number[])[2]!;
  }
}
