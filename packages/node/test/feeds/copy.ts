// Machines with feeds, and a plain reader that applies the entries of a feed to another machine.
import { printReply, type Reply } from "@quorate/machine";
import { type DriveOptions, Driver } from "@quorate/test-kit/driver";
import { type Plain, plain } from "../../../../services/search/test/module/oracle.ts";
import { SERVICES } from "../../src/services/services.ts";

const search = SERVICES.find(({ name }) => name === "search")!.module!;

export interface Entry {
  readonly id: string;
  readonly words: readonly string[];
  readonly isLast: boolean;
}

export class FeedDriver extends Driver {
  constructor(options: DriveOptions = {}) {
    super({ ...options, modules: [search] });
  }

  /**
   * Runs a read-only command, and returns the reply as plain values. It runs as a query, unless a query would have to wait for a
   * deadline that is due; then it runs in a commit.
   */
  read(...words: string[]): Plain {
    const reply = this.query(words);
    return plain("kind" in reply ? (reply as Reply) : this.run(...words));
  }

  info(name: string, field: string): Plain {
    const fields = this.read("FEED.INFO", name) as Plain[];
    return fields[fields.indexOf(field) + 1]!;
  }

  feed(name: string, after = "0-0"): readonly Entry[] {
    const entries = this.read("XRANGE", `quorate:feed:${name}`, `(${after}`, "+") as [string, string[]][];
    return entries.map(([id, fields]) => {
      const values = fields.filter((_, at) => at % 2 === 1);
      return { id, words: values.slice(0, -1), isLast: values.at(-1) === "1" };
    });
  }

  /** Removes and returns the entries that a feed has gained since the last call, as one line for each transaction. */
  take(name: string): readonly string[] {
    const text = this.feed(name).map(({ words, isLast }) => words.join(" ") + (isLast ? "\n" : "; "));
    this.run("XTRIM", `quorate:feed:${name}`, "MAXLEN", "0");
    return text.join("").split("\n").slice(0, -1);
  }

  /** Applies the entries of a feed to this machine. Throws if the command of an entry fails. */
  replay(entries: readonly Entry[]): void {
    for (const { words } of entries) {
      if (words[0] === "RESET") for (const key of this.keys(words[1]!)) this.run("DEL", key);
      else if (words[0] !== "READY" && words[0] !== "DEFER") {
        const reply = this.run(...words);
        if (reply.kind === "error") throw new Error(`${words.join(" ").slice(0, 200)}: ${printReply(reply)}`);
      }
    }
  }

  keys(prefix: string): readonly string[] {
    return (this.read("KEYS", `${prefix}*`) as string[]).filter((key) => !key.startsWith("quorate:feed:")).sort();
  }

  /** Returns everything that a feed copies for the keys with this prefix: their contents and their expiry times. */
  contents(prefix: string): Record<string, unknown> {
    const all = this.keys(prefix).map((key) => [key, this.#contentOf(key), this.read("PEXPIRETIME", key)] as const);
    return Object.fromEntries(all.filter(([, content]) => content !== undefined).map(([key, ...rest]) => [key, rest]));
  }

  #contentOf(key: string): unknown {
    const type = this.read("TYPE", key);
    if (type === "string") return this.read("GET", key);
    if (type === "ReJSON-RL") return [type, this.read("JSON.GET", key)];
    if (type === "list") return [type, this.read("LRANGE", key, "0", "-1")];
    if (type === "set") return [type, (this.read("SMEMBERS", key) as string[]).sort()];
    if (type === "zset") return [type, this.read("ZRANGE", key, "0", "-1", "WITHSCORES")];
    if (type === "stream") {
      const info = this.read("XINFO", "STREAM", key) as Plain[];
      return [type, this.read("XRANGE", key, "-", "+"), info[info.indexOf("last-generated-id") + 1]];
    }
    if (type !== "hash") return undefined;
    const fields = (this.read("HKEYS", key) as string[]).sort();
    const expiries = this.read("HPEXPIRETIME", key, "FIELDS", String(fields.length), ...fields);
    return [type, fields, this.read("HMGET", key, ...fields), expiries];
  }
}
