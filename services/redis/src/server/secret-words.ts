// Removes passwords and tokens from the commands that MONITOR, SLOWLOG and the console show.
import { byteString, bytesOf } from "@quorate/machine";
import type { Words } from "@quorate/server";
import type { Route } from "./router.ts";

/** Commands whose arguments may be secrets. */
const SECRET: ReadonlySet<string> = new Set(["acl", "auth", "hello", "user.rules", "user.set"]);
/** In a command that contains others, secrets can follow these words. Its syntax may be wrong, so it is not parsed. */
const BEFORE_SECRET = /^(?:auth|requirepass|setuser|user\.rules|user\.set)$/i;
const REDACTED = bytesOf("(redacted)");

const precedesSecret = (word: Uint8Array): boolean =>
  word.length <= "requirepass".length && BEFORE_SECRET.test(byteString(word));

export function withoutSecrets({ machineCommand, name }: Pick<Route, "machineCommand" | "name">, words: Words): Words {
  const isSecret = SECRET.has(name) || (name === "config" && words.some(precedesSecret));
  const lastShown = isSecret ? 0 : machineCommand?.within === undefined ? -1 : words.findIndex(precedesSecret);
  return lastShown < 0 ? words : words.map((word, at) => (at <= lastShown ? word : REDACTED));
}
