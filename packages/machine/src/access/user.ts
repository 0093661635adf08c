// The credentials and permissions of a user.
import type { ByteString } from "../base/byte-string.ts";
import type { Selector } from "./rules.ts";

export interface User {
  readonly name: ByteString;
  readonly enabled: boolean;
  /** Salted hashes in the format of the servers. Each of them is valid. */
  readonly passwords: readonly ByteString[];
  /** SHA-256 of each token, in hex. Tokens are long and random, so they need no salt. */
  readonly tokens: readonly ByteString[];
  /** The steps that one command may use, if the cluster allows more; 0: no limit of its own. */
  readonly stepsMax: number;
  /** Every password is accepted. */
  readonly nopass: boolean;
  /** At least one. */
  readonly selectors: readonly Selector[];
  /** The database of its tenant; 0: it has none. It never changes. */
  readonly tenant: number;
}

/** Only the servers know the meaning of its parts. */
export const isPasswordHash = (text: ByteString): boolean =>
  text.length <= 512 && /^[a-z0-9]+(?:\$[A-Za-z0-9_-]+)+$/.test(text);
