// Removes passwords and tokens from the commands that MONITOR, SLOWLOG and the console show.
import { byteString, bytesOf } from "@quorate/machine";
import type { Words } from "@quorate/server";
import type { Route } from "./router.ts";

/** Commands whose arguments may be secrets. */
const SECRET: ReadonlySet<string> = new Set(["acl", "auth", "hello", "user.rules", "user.set"]);
/**
 * Matches the words after which a secret can follow in a command that contains other commands, such as a transaction. Everything
 * after the first match is hidden. Such a command is searched for these words instead of being parsed, because its syntax may be
 * wrong.
 */
const BEFORE_SECRET = /^(?:auth|requirepass|setuser|user\.rules|user\.set)$/i;
const REDACTED = bytesOf("(redacted)");

const precedesSecret = (word: Uint8Array): boolean =>
  word.length <= "requirepass".length && BEFORE_SECRET.test(byteString(word));

export function withoutSecrets({ machineCommand, name }: Pick<Route, "machineCommand" | "name">, words: Words): Words {
  const isSecret = SECRET.has(name) || (name === "config" && words.some(precedesSecret));
  const lastShown = isSecret ? 0 : machineCommand?.within === undefined ? -1 : words.findIndex(precedesSecret);
  return lastShown < 0 ? words : words.map((word, at) => (at <= lastShown ? word : REDACTED));
}
