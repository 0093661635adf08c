// Recovers signatures with libsecp256k1, if its package has a build for this platform.
import { createRequire } from "node:module";
import { type RecoverKey, unlessRefused } from "@quorate/evm";

interface Bindings {
  ecdsaRecover(signature: Uint8Array, parity: number, hash: Uint8Array, isCompressed: boolean): Uint8Array;
}

export const bindingsPath = (): string => createRequire(import.meta.url).resolve("secp256k1/bindings");

export function nativeRecover(): RecoverKey | undefined {
  const bindings = unlessRefused((): Bindings => createRequire(import.meta.url)("secp256k1/bindings"));
  return (
    bindings &&
    ((hash, signature, parity) => unlessRefused(() => bindings.ecdsaRecover(signature, parity, hash, false)))
  );
}
