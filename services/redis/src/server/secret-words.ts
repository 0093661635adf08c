// Removes passwords and tokens from the commands that MONITOR, SLOWLOG and the console show.
import { bytesOf } from "@quorate/machine";
import type { Words } from "@quorate/server";

/** Commands whose arguments may be secrets. */
const SECRET: ReadonlySet<string> = new Set(["acl", "auth", "hello", "user.set"]);
const REDACTED = bytesOf("(redacted)");

export const withoutSecrets = (name: string, words: Words): Words =>
  SECRET.has(name) ? words.map((word, at) => (at === 0 ? word : REDACTED)) : words;
