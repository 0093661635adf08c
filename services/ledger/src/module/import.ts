// ETH.IMPORT: adds a chunk of a dump to the first state. The genesis has the first link of a chain of hashes, so any client may
// send the chunks, and none can change them. No account can be read or changed before the last chunk.
import type { Hex } from "@quorate/evm";
import { type Arguments, type ByteString, byteString, OK, type Reply } from "@quorate/machine";
import { packAccount } from "./accounts.ts";
import { hashOf, hexOf, packNumber } from "./encoding.ts";
import { errors } from "./errors.ts";
import { accountKey, codeKey, type Ledger, NEXT_LINK, slotKey } from "./ledger.ts";
import { readOverrides } from "./overlay.ts";
import { hashParameter, jsonParameter } from "./parameters.ts";

/**
 * The value that ends the hash chain over the chunks of an import. Each chunk comes with a hash that covers all later chunks. The
 * last chunk comes with this value instead.
 */
export const LAST_LINK: ByteString = "\0".repeat(32);
/**
 * How many times an import is charged for the bytes of a chunk. The chunk is hashed and parsed, and the contract code in it is
 * hashed again.
 */
const PASSES = 4;

export const linkOf = (chunkHash: ByteString, next: ByteString): ByteString => hashOf(chunkHash + next);

/** The result of `quorate_getImport`. */
export interface ImportReport {
  readonly hash: Hex;
  /**
   * The hash that the next chunk of the import must match, or null if the import is complete. The chunks form a hash chain in
   * which each hash covers one chunk and all later ones, so the ledger accepts only the right chunk.
   */
  readonly next: Hex | null;
}

export function importReport(ledger: Ledger): ImportReport | undefined {
  const hash = ledger.definition.settings.importHash;
  const next = ledger.get(NEXT_LINK);
  return hash && { hash, next: next === "" ? null : hexOf(next) };
}

/**
 * Runs `ETH.IMPORT`, which adds one chunk of a dump to the ledger's initial state. A chunk is JSON in the format of geth's state
 * overrides. If an account spans several chunks, its `nonce`, `balance` and `code` must be in the last of them.
 */
export function importChunk(ledger: Ledger, [chunk = "", link]: Arguments): Reply {
  const awaited = ledger.get(NEXT_LINK);
  if (awaited === "") throw errors.noImport();
  const next = hashParameter(link, "the link");
  ledger.charge(0, PASSES * chunk.length);
  if (linkOf(hashOf(chunk), next) !== awaited) throw errors.wrongChunk(hexOf(awaited));
  const { accounts, slots, codes } = readOverrides(ledger, { account: () => undefined }, jsonParameter(chunk));
  for (const [address, account] of accounts) ledger.set(accountKey(address), packAccount(account));
  for (const [address, slot, value] of slots) ledger.set(slotKey(address, slot), packNumber(value));
  for (const [hash, code] of codes) ledger.set(codeKey(hash), byteString(code.bytes));
  ledger.set(NEXT_LINK, next === LAST_LINK ? "" : next);
  return OK;
}
