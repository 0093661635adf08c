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

/** The arguments of `MEMBER.JOIN`. `token` is the private key of the invitation. */
export function joinWords(joiner: NewKey & { readonly address: string; readonly token: KeyObject }): readonly string[] {
  const { address, genesisHash, name, privateKey, token } = joiner;
  const words = [name, toHex(publicKeyOf(privateKey)), address];
  return [...words, ...[token, privateKey].map((key) => signed(genesisHash, key, ["join", ...words]))];
}

/** The arguments of `MEMBER.SET` that rotate the member to this key. */
export function rotationWords({ genesisHash, name, privateKey }: NewKey): readonly string[] {
  const key = toHex(publicKeyOf(privateKey));
  return [name, "KEY", key, signed(genesisHash, privateKey, ["key", name, key])];
}

function signed(genesisHash: Uint8Array, key: KeyObject, words: readonly string[]): string {
  return toHex(sign(null, memberStatement(toHex(genesisHash), words), key));
}
