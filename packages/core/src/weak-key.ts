// Ed25519 public keys of small order. Their signatures need no secret, and libraries disagree about them.
import { toHex } from "./bytes.ts";

/**
 * The encoded y coordinates of the eight Ed25519 points of small order. The last two entries are alternative, non-canonical
 * encodings of two of these coordinates.
 */
const SMALL_ORDER: ReadonlySet<string> = new Set([
  "0000000000000000000000000000000000000000000000000000000000000000",
  "0100000000000000000000000000000000000000000000000000000000000000",
  "26e8958fc2b227b045c3f489f2ef98f0d5dfac05d3c63339b13802886d53fc05",
  "c7176a703d4dd84fba3c0b760d10670f2a2053fa2c39ccc64ec7fd7792ac037a",
  "ecffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff7f",
  "edffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff7f",
  "eeffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff7f",
]);

/**
 * Whether an Ed25519 public key is a point of small order. The key must have 32 bytes. Its last bit is ignored, because it is the
 * sign of x, which does not change the order.
 */
export const isWeakKey = (key: Uint8Array): boolean => SMALL_ORDER.has(toHex(key.with(-1, key.at(-1)! & 0x7f)));
