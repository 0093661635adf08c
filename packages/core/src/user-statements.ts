// The bytes that the key of a user signs. `@quorate/client/keys` builds the same ones, and docs/reference/byzantine-access.md specifies them.
import { concatBytes, encodeUtf8 } from "./bytes.ts";

/**
 * Returns the bytes that a user signs for a command. `cluster` is the hash of the genesis, in hex. `command` is encoded without
 * its signature.
 */
export function userCommandStatement(cluster: string, command: Uint8Array): Uint8Array {
  return concatBytes([encodeUtf8(`quorate command 1 ${cluster} `), command]);
}

/** Returns the bytes that a user signs to sign in. `expiresAt` is a Unix time in milliseconds. */
export function signInStatement(cluster: string, user: string, expiresAt: number): Uint8Array {
  return encodeUtf8(`quorate sign-in 1 ${cluster} ${user} ${expiresAt}`);
}
