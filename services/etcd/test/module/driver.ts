import type { Reply } from "@quorate/machine";
import { type DriveOptions, Driver } from "@quorate/test-kit/driver";
import { etcdModule } from "../../src/module/index.ts";
import { fieldIn, itemsIn, type KeyValue, keyValueIn, numberIn } from "../../src/replies.ts";

export const HASH = "scrypt$15$8$1$c2FsdHNhbHRzYWx0$aGFzaGhhc2hoYXNo";

export class EtcdDriver extends Driver {
  constructor(options: DriveOptions = {}) {
    super({ ...options, modules: [etcdModule] });
  }

  read(...words: readonly (string | number)[]): Reply {
    return this.query(words.map(String)) as Reply;
  }

  keys(...args: readonly (string | number)[]): KeyValue[] {
    const reply = this.read("ETCD.RANGE", ...(args.length === 0 ? ["\0", "END", "\0"] : args));
    if (reply.kind === "error") throw new Error(reply.text);
    return itemsIn(itemsIn(reply)[3]).map((item) => keyValueIn(item)!);
  }

  get names(): string[] {
    return this.keys().map(({ key }) => key);
  }

  status(field: string): number {
    return numberIn(fieldIn(this.read("ETCD.STATUS"), field));
  }

  /** Runs each command line in its own commit, as this user. Throws if a reply is an error. */
  must(user: string, ...lines: readonly string[]): void {
    for (const line of lines) {
      const reply = this.as(user, line);
      if (reply.startsWith("(error)")) throw new Error(`${line}: ${reply}`);
    }
  }

  as(user: string, line: string): string {
    this.user = user;
    const reply = this.cli(line);
    this.user = "";
    return reply;
  }
}
