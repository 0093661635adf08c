// Removes passwords and tokens from the commands that MONITOR, SLOWLOG and the console show.
import { byteString, bytesOf } from "@quorate/machine";
import type { Words } from "@quorate/server";

/** Commands whose arguments may be secrets. */
const SECRET: ReadonlySet<string> = new Set(["acl", "auth", "hello", "user.rules", "user.set"]);
const REDACTED = bytesOf("(redacted)");

const isRequirePass = (word: Uint8Array): boolean =>
  word.length === "requirepass".length && byteString(word).toLowerCase() === "requirepass";

export const withoutSecrets = (name: string, words: Words): Words =>
  SECRET.has(name) || (name === "config" && words.some(isRequirePass))
    ? words.map((word, at) => (at === 0 ? word : REDACTED))
    : words;
