// Signs hashes and transactions with a secp256k1 key.
import { RLP } from "@ethereumjs/rlp";
import { secp256k1 } from "@noble/curves/secp256k1.js";
import { concatBytes } from "@noble/hashes/utils.js";
import { type Address, type Hex, keccak, toBigInt, toHex } from "./bytes.ts";
import { type Transaction, typed } from "./transaction.ts";

export type Call = Omit<Transaction, "accessList" | "authorizations">;

/**
 * Encodes a contract call as an Ethereum transaction of type 2 (EIP-1559). Without `sign`, the signature is 0, which is never
 * valid.
 */
export function encodeTransaction(call: Call, sign?: (hash: Uint8Array) => Uint8Array): Uint8Array {
  const { chainId, nonce, maxPriorityFeePerGas, maxFeePerGas, gas, to, value, data } = call;
  const fields = [chainId, nonce, maxPriorityFeePerGas, maxFeePerGas, gas, to, value, data, []];
  const bytes = sign?.(keccak(typed(2, RLP.encode(fields))));
  const signature = bytes
    ? [bytes[64]! - 27, toBigInt(bytes.subarray(0, 32)), toBigInt(bytes.subarray(32, 64))]
    : [0, 0, 0];
  return typed(2, RLP.encode([...fields, ...signature]));
}

export class Signer {
  readonly address: Address;
  readonly #key: Uint8Array;

  /** Creates a signer from a 32-byte private key. Throws if the bytes are not a valid private key. */
  constructor(key: Uint8Array) {
    this.#key = key;
    this.address = toHex(keccak(secp256k1.getPublicKey(key, false).subarray(1)).subarray(12));
  }

  /** Signs a hash. The signature consists of r, s, and the byte 27 or 28. */
  sign(hash: Uint8Array): Hex {
    return toHex(this.#sign(hash));
  }

  signTransaction(call: Call): Hex {
    return toHex(encodeTransaction(call, this.#sign));
  }

  readonly #sign = (hash: Uint8Array): Uint8Array => {
    const bytes = secp256k1.sign(hash, this.#key, { prehash: false, format: "recovered" });
    return concatBytes(bytes.subarray(1), Uint8Array.of(27 + bytes[0]!));
  };
}
