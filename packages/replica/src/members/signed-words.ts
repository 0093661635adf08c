// The signed arguments of the commands about members.
import { type KeyObject, sign } from "node:crypto";
import { memberStatement, toHex } from "@quorate/core";
import { publicKeyOf } from "../crypto/keys.ts";

export interface NewKey {
  readonly genesisHash: Uint8Array;
  /** The name of the member. */
  readonly name: string;
  readonly privateKey: KeyObject;
}

/** Builds the signed arguments of `MEMBER.JOIN`. `token` is the private key of the invitation. */
export function joinWords(joiner: NewKey & { readonly address: string; readonly token: KeyObject }): readonly string[] {
  const { address, genesisHash, name, privateKey, token } = joiner;
  const words = [name, toHex(publicKeyOf(privateKey)), address];
  return [...words, ...[token, privateKey].map((key) => signed(genesisHash, key, ["join", ...words]))];
}

/**
 * Builds the arguments of the `MEMBER.SET` command that replaces the key of the member `name` by a new one. They contain the
 * public key of `privateKey`, and a signature made with `privateKey`.
 */
export function rotationWords({ genesisHash, name, privateKey }: NewKey): readonly string[] {
  const key = toHex(publicKeyOf(privateKey));
  return [name, "KEY", key, signed(genesisHash, privateKey, ["key", name, key])];
}

function signed(genesisHash: Uint8Array, key: KeyObject, words: readonly string[]): string {
  return toHex(sign(null, memberStatement(toHex(genesisHash), words), key));
}
