// The credentials and permissions of a user.
import type { ByteString } from "../base/byte-string.ts";
import type { Selector } from "./rules.ts";

export interface User {
  readonly name: ByteString;
  readonly enabled: boolean;
  /** The salted hashes of the user's passwords, as text that only the servers interpret. Any of the passwords signs the user in. */
  readonly passwords: readonly ByteString[];
  /** SHA-256 of each token, in hex. Tokens are long and random, so they need no salt. */
  readonly tokens: readonly ByteString[];
  /** The user's own step limit for one command, which applies if the cluster's limit is higher; 0 means none. */
  readonly stepsMax: number;
  /** Whether every password is accepted. */
  readonly nopass: boolean;
  /** The user's sets of permission rules. There is at least one. */
  readonly selectors: readonly Selector[];
  /** The database of the user's tenant; 0 if it has none. It never changes. */
  readonly tenant: number;
}

/** Whether a text has the general form of a password hash: parts separated by `$`. Only the servers know what the parts mean. */
export const isPasswordHash = (text: ByteString): boolean =>
  text.length <= 512 && /^[a-z0-9]+(?:\$[A-Za-z0-9_-]+)+$/.test(text);
