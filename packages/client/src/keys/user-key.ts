import { generateVoterKey, importVoterKey, type VoterKey } from "../votes/signature.ts";

/** An Ed25519 key. Implement it to sign with a hardware token or a key service. */
export interface UserKey extends Pick<VoterKey, "sign"> {
  /** The public key in hexadecimal, as `USER.SET name KEY …` takes it. */
  readonly publicKey: string;
}

const userKeyOf = ({ sign, voter }: VoterKey): UserKey => ({ sign, publicKey: voter.slice("key:".length) });

/** Makes a new key. `pem` is its private part, for `importUserKey`. */
export async function generateUserKey(): Promise<UserKey & { readonly pem: string }> {
  const key = await generateVoterKey();
  return { ...userKeyOf(key), pem: key.pem };
}

/** Reads a key of `generateUserKey`, `quorate key make` or `openssl genpkey -algorithm ed25519`. */
export async function importUserKey(pem: string): Promise<UserKey> {
  return userKeyOf(await importVoterKey(pem));
}
