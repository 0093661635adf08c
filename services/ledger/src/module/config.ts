// eth_config (EIP-7910). The rules of a ledger have not changed since its first block.
import type { ByteString } from "@quorate/machine";
import { quantity } from "./encoding.ts";
import { type Definition, recentHashKey } from "./ledger.ts";

/**
 * The names of the precompiles, in the order of their addresses from 1 on. The KZG precompile always fails, so it has no name
 * here.
 */
// biome-ignore format: a table
const NAMES = [
  "ECREC", "SHA256", "RIPEMD160", "ID", "MODEXP", "BN254_ADD", "BN254_MUL", "BN254_PAIRING", "BLAKE2F", undefined,
  "BLS12_G1ADD", "BLS12_G1MSM", "BLS12_G2ADD", "BLS12_G2MSM", "BLS12_PAIRING_CHECK", "BLS12_MAP_FP_TO_G1",
  "BLS12_MAP_FP2_TO_G2",
];
const addressOf = (number: number): string => `0x${number.toString(16).padStart(40, "0")}`;
const PRECOMPILES = Object.fromEntries([
  ...NAMES.flatMap((name, at) => (name === undefined ? [] : [[name, addressOf(at + 1)]])),
  ["P256VERIFY", addressOf(0x100)],
]);

function crc32(bytes: ByteString): string {
  let sum = -1;
  for (let at = 0; at < bytes.length; at++) {
    sum ^= bytes.charCodeAt(at);
    for (let bit = 0; bit < 8; bit++) sum = (sum >>> 1) ^ (sum & 1 ? 0xedb88320 : 0);
  }
  return `0x${(~sum >>> 0).toString(16).padStart(8, "0")}`;
}

export function configOf({ initial, settings }: Definition): object {
  const current = {
    activationTime: 0,
    chainId: quantity(settings.chainId),
    forkId: crc32(initial.get(recentHashKey(settings.firstBlock))!),
    blobSchedule: { baseFeeUpdateFraction: 0, max: 0, target: 0 },
    precompiles: PRECOMPILES,
    systemContracts: {},
  };
  return { current, next: null, last: null };
}
